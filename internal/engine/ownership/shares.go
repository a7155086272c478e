package ownership

import "slices"

// A Pause is the reason for which no node takes a share. The values appear in statistics.
type Pause string

// Reasons for a pause.
const (
	NotPaused         Pause = ""
	PauseMembership   Pause = "membership"          // the nodes do not agree yet on who owns keys
	PauseSlowLink     Pause = "slow_link"           // each round would wait for it
	PausePeer         Pause = "peer_without_shares" // a peer takes none, whatever its reason
	PauseSyncInterval Pause = "sync_interval"       // this node replicates too slowly for MaxLag
	PauseClusterSize  Pause = "cluster_size"        // there are more than maxSharers owners
	PauseTest         Pause = "test"                // see package stinttest
)

// MaxLag is the time within which a bucket's shares must be replicated: the default sync interval, and as much again.
const MaxLag = 200_000_000

// Shares says what a node may decide without a key's owner, or as the owner without its peers. It is immutable. Its
// methods take the hash by which a [View] routes the key.
type Shares struct {
	count   int64
	pause   Pause
	facts   sectorFacts
	rounds  []round // that wait for an echo, oldest first
	changed chan struct{}
}

// A round closes some sectors. Rounds overlap, because a caller would otherwise wait for a slow peer twice.
type round struct {
	number  uint64
	began   int64
	sectors *Sectors
	awaited []uint64 // the peers whose echo is missing
}

// Count returns into how many shares a key's capacity is divided. It is 0 while the nodes do not agree on that, and 1 if
// no node takes shares.
func (s *Shares) Count() int64 { return s.count }

// Pause returns why no node takes a share at present.
func (s *Shares) Pause() Pause { return s.pause }

// State returns the state of a key's sector.
func (s *Shares) State(hash uint64) SectorState { return s.facts.state(sectorOf(hash)) }

// Collected returns how many shares of a key its owner can give to the node caller while the sector is [Closing]. Those are
// its own, and those of the peers that have echoed.
//
// It returns 0 until caller is among them, because the decision's Remaining would lack that caller's own takes. Beside
// a slow link, the wait for that echo would be worse.
func (s *Shares) Collected(hash, caller uint64) int64 {
	for _, r := range s.rounds {
		if r.sectors.has(sectorOf(hash)) && (s.pause == PauseSlowLink || !slices.Contains(r.awaited, caller)) {
			return max(s.count-int64(len(r.awaited)), 0)
		}
	}
	return 0
}

// Changed returns a channel that is closed when a [Gate] replaces s.
func (s *Shares) Changed() <-chan struct{} { return s.changed }

func (s *Shares) equal(o *Shares) bool {
	sameRound := func(a, b round) bool { return a.number == b.number && slices.Equal(a.awaited, b.awaited) }
	return s.count == o.count && s.pause == o.pause && s.facts == o.facts && slices.EqualFunc(s.rounds, o.rounds, sameRound)
}
