package differential_test

import (
	"testing"

	"github.com/stint-go/stint"
)

// TestRareScripts runs seeds whose mix of operations and faults is too rare for TestSeeds.
func TestRareScripts(t *testing.T) {
	runPinned(t, shape{keys: 3}, map[stint.Mode]map[string]int{
		stint.Shared: {
			"a prompt copy beats one that applied a refund late":     102838,
			"a prompt copy beats one that converted late":            100260,
			"a refund overtakes the take of an unconnected origin":   103491,
			"a refund overtakes a take in a batch of several parts":  103912,
			"a hold expires during a comparison":                     101136,
			"a log's refund arrives after a later take":              111099,
			"a log's refund and a later take share a batch":          113163,
			"an expired override comes back from a late peer":        113481,
			"a limit changes during a comparison":                    120539,
			"an idle key's expired hold is settled after a restart":  120743,
			"a slot is held behind a broken link":                    140567,
			"a late take follows a run that began with a reset":      147684,
			"a node joins while the limit is paused":                 147405,
			"a settlement crosses a change on restored nodes":        120933,
			"a reservation is canceled after repair brings a refund": 124252,
			"a late override is dated before midnight":               2001335,
			"a late hold is dated before midnight":                   1000447,
			"a blocked key's first usage crosses a change":           2011420,
			"a restored node rejoins a donor that converted late":    3000744,
			"a departed origin's frames arrive at the healing":       3021217,
			"a reservation survives repair of a paused limit":        3019574,
			"a hold is settled before it arrives":                    3056327,
			"a late hold crosses the expiry of another":              3037725,
			"a reset without usage precedes a reservation":           3039596,
			"repair brings the last change of an override":           3040633,
			"a superseded override arrives after its successor":      4003938,
			"two late overrides are dated before midnight":           4009979,
			"a settled cost follows a log's reset in one batch":      5002065,
			"a hold expires while its node is leaving":               3033480,
			"an idle, blocked key is charged":                        3058364,
			"a settlement overtakes its hold beside another":         7011409,
			"a take crosses a lower burst":                           7012679,
			"a hold crosses a lower burst":                           3040891,
			"a hold's window ended before two overrides":             7018400,
			"an unlimited key is repaired after a crash":             10018567,
			"a return crosses a reset and a take":                    3006270,
			"a charge crosses an override":                           13000884,
			"a donor has yet to receive a late override":             15000376,
			"a removal crosses a lower burst":                        15000350,
			"an override crosses the end of a pause":                 15005409,
			"a node joins after a refund has stopped at zero":        19003626,
			"a restored node has holds that its donor has forgotten": 19008588,
			"a log's hold is settled after its events have expired":  19016565,
		},
		stint.Owner: {
			"a partition holds back the request with an override":  210143,
			"a ban's request reaches a paused limit":               210816,
			"a partition holds back the request with a refund":     212713,
			"nodes date a hold's position differently":             220770,
			"a delayed take crosses a hold's expiry":               240335,
			"an override changes during a comparison":              241490,
			"a late batch has an override that is superseded":      222844,
			"a reservation on a log is canceled at a second owner": 221935,
			"a state file predates a change of the limit":          605862,
			"a late delta crosses a change of the calendar":        2201967,
			"a reservation is canceled after a late override":      3200994,
			"a loan exceeds a burst for each node":                 3202204,
			"a late removal precedes a change of the limit":        3219974,
			"repair ends before the next partition":                3204299,
			"a hold and a return share a batch":                    3223203,
			"a hold crosses a change of the calendar":              4201634,
			"an owner's reset finds no usage":                      4207986,
			"a hold's retention ends during a second shutdown":     10215526,
			"an owner applied an unlimited key's usage late":       10204362,
			"a temporary override ends after the donor's snapshot": 16115358,
			"three nodes apply a settlement equally late":          17109576,
			"a window's delta crosses a change to a bucket":        19117378,
			"the owner joins after a refund has stopped at zero":   19131684,
			"a block crosses a change of the limit at the owner":   20101063,
		},
		stint.Strict: {
			"two logs differ in the time of their only event":     300160,
			"two logs differ by one old event":                    310580,
			"a hold expires under a forgotten override":           2100493,
			"a paused limit's record has expired":                 2100670,
			"a temporary override shortens the TTL":               2100782,
			"an override ends while all nodes are down":           3400113,
			"an isolated node's override has been replaced":       400540,
			"an isolated node's override has been extended":       410316,
			"an isolated node converts after twenty minutes":      3402849,
			"an isolated node peeks":                              421288,
			"a hold outlives a bucket that had older usage":       440092,
			"repair brings a reset before a cancellation":         460734,
			"a log's refund removes unsent events":                430133,
			"a temporary override has the regular one's rate":     3401728,
			"a hold expires while its key is blocked":             3401281,
			"a log's record outlives a forgotten override":        3410802,
			"an override is removed while the limit is paused":    3411127,
			"a temporary override ends on an unlimited key":       3411173,
			"a bucket is written just before its limit changes":   3411502,
			"a lost record had two bursts of usage":               7400485,
			"an isolated node peeks after a change of the limit":  7400555,
			"a hold and an override end while all nodes are down": 7600372,
		},
	})
}

func TestRareScriptsWithManyKeys(t *testing.T) {
	runPinned(t, shape{keys: 12}, map[stint.Mode]map[string]int{
		stint.Shared: {
			"a refund takes the events of a hold in its batch":          6100246,
			"a refund precedes a bucket's hold in its batch":            6104908,
			"a log's backlog keeps the times of its events":             6101076,
			"a hold outlives an override by days":                       6103197,
			"a block ends just after a change of the limit":             6103248,
			"a node joins after a reset and then reserves":              6114918,
			"a hold expires after an override and a restart":            6120865,
			"two refunds of a log share a batch":                        6124794,
			"both overrides of a key change in one batch":               6130061,
			"a late batch refers to a replaced override":                6132032,
			"both overrides of an idle, held key change in one batch":   6144407,
			"a restored node's prompt copy beats a delayed one":         6144446,
			"a routine check covers a key with an expired hold":         6153455,
			"a removal follows a pause at once":                         6160867,
			"a joining node replaces its change of an idle, held key":   6163533,
			"a take hides a reset that overtakes its usage":             6191888,
			"a node that is ahead converted a bucket late":              6152470,
			"a state file keeps a hold's position":                      8021090,
			"a paused key is idle under the donor's definition":         8029270,
			"the donor has reset an idle key":                           8032517,
			"a node that is ahead has only crossed a change":            8041622,
			"a settlement overtakes its hold and an override":           8045481,
			"a reservation is canceled after its override is forgotten": 8050613,
			"a node that is ahead has nothing more for a late key":      8053531,
			"a limit resumes briefly while a key has another rate":      8304741,
		},
		stint.Owner: {
			"a hold is reset during a partition of eleven minutes":    6201900,
			"an override ends just before a comparison":               6210004,
			"nodes date the block of a held key differently":          6210249,
			"repair by a fraction of an event is no reset":            6212209,
			"a state file has more than a donor behind a broken link": 6220279,
			"repair lowers a key that was reset earlier":              6231658,
			"a lower burst follows a charge at once":                  6261588,
			"a lower burst follows a cancellation at once":            6250488,
			"a restored node that is ahead applied a take late":       6221639,
			"a joined node that is ahead applied a take late":         6231173,
			"a skipped log record has no usage":                       8010685,
			"nodes keep a blocked key under different rates":          8031231,
			"repair brings a return before a cancellation":            8049490,
			"a skipped log record without usage precedes a refund":    8057683,
			"a late take crosses the end of an override":              8052929,
			"a late take crosses a lower burst":                       8051922,
			"a full send window merges a removal and a pause":         8068363,
		},
		stint.Strict: {
			"a joining node settles a hold of an idle, blocked key":     6300007,
			"a returning peer has replaced an expired override":         6300230,
			"an idle key with a hold gets an override":                  6300478,
			"a conversion keeps the TTL of an empty record":             6301306,
			"a paused limit's key is reset after a forgotten override":  6301441,
			"a hold outlives an override that ended during a pause":     6301593,
			"a node learns of an override hours late":                   6301726,
			"an isolated node peeks at a window with other bounds":      6303187,
			"a node that lacks an override peeks at a window":           6303769,
			"a node restored from an old file peeks at a bucket":        6304029,
			"a node joins the side that lacks a removal":                6304806,
			"a hold outlives its record":                                6303870,
			"a banned key is charged":                                   6310610,
			"an outdated node peeks after the record has expired":       6310980,
			"a log's override ends during a pause and a shutdown":       6311570,
			"a blocked key with a negative count is settled":            6320039,
			"an idle, blocked key's hold is settled":                    6321963,
			"Redis allows a take while the replicas are in debt":        6320059,
			"Redis allows a hold while the replicas are in debt":        6321066,
			"a node with an old state file peeks at a lost record":      6330585,
			"a node with an old state file peeks at an expired hold":    6330659,
			"a settled cost and a reset share a batch":                  6350303,
			"a log's hold expires after a part was returned":            6360015,
			"a joined node dates a change just after a hold":            6360053,
			"a replica dates a removal just after a hold":               6360085,
			"a temporary override arrives after its end":                6340066,
			"a log's refund prefers a slightly later event":             6303757,
			"a log's hold is released after a return":                   6340048,
			"a hold's events move twice":                                6311812,
			"both overrides end while all nodes are down":               6341213,
			"a hold outlives an override that no node remembers":        6361499,
			"a removal precedes a change of the limit at once":          8304175,
			"a node dates a removal after a change of the limit":        8305161,
			"a restored node peeks at a changed key whose hold expired": 8303012,
		},
	})
}

func TestRareDenseScripts(t *testing.T) {
	runPinned(t, shape{keys: 12, dense: true}, map[stint.Mode]map[string]int{
		stint.Shared: {
			"a hold is settled after a return took its events":   9003357,
			"a change of another limit causes no doubt":          9004186,
			"a removal and a block share a batch":                9013000,
			"a later hold is released in the batch that made it": 9018048,
			"a hold and a lower burst share a batch":             9019345,
			"a release and a removal cross a short partition":    9029405,
			"a full send window merges two overrides":            9030526,
			"a report overtakes two overrides":                   14000015,
			"a log's reset in two entries follows a take":        14000110,
		},
		stint.Owner: {
			"a hold outlives three overrides":                           9001683,
			"a node that is ahead missed an override":                   9002837,
			"a blocked key's usage comes from a crashed node":           9008862,
			"nodes keep a key of a blocked limit under different rates": 9017842,
			"a settled cost has another window than its hold":           9019794,
		},
		stint.Strict: {
			"a log is written just before its period shrinks":       9000923,
			"Redis remembers what a hold has outlived":              9001906,
			"a blocked key's hold expires while all nodes are down": 9002970,
			"a record contradicts the node's history":               9002996,
			"a removal follows a change of the limit":               9010965,
			"a hold is dated before its bucket":                     9014977,
			"an empty log is left under another algorithm":          9025948,
			"the limit changes while a forgotten key is unlimited":  9029925,
		},
	})
}

// A shape has the values of the flags for which a seed was pinned.
type shape struct {
	keys  int
	dense bool
}

func runPinned(t *testing.T, s shape, pinned map[stint.Mode]map[string]int) {
	defer func(before shape) { keyCount, dense = before.keys, before.dense }(shape{keyCount, dense})
	keyCount, dense = s.keys, s.dense
	for mode, seeds := range pinned {
		t.Run(mode.String(), func(t *testing.T) {
			e := newEnvironment(t, mode)
			for name, seed := range seeds {
				if r := e.execute(t, generate(seed)); r.failure != nil {
					t.Errorf("%s (seed %d): %s", name, seed, r.history(r.failure.counter))
				}
			}
		})
	}
}
