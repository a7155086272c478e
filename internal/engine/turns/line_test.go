package turns_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/engine/turns"
	"github.com/stint-go/stint/internal/testkit"
)

const (
	ms = time.Millisecond
	// self is the node under test. Other nodes have both lower and higher numbers.
	self = 5
)

// A memBoard is a [turns.Board] in memory that all nodes of a test share.
type memBoard struct {
	postings []posting
	calls    int
}

type posting struct {
	turns.Claim
	expires time.Time
}

func (b *memBoard) Read() (claims []turns.Claim) {
	b.calls++
	for _, p := range b.postings {
		if time.Now().Before(p.expires) {
			claims = append(claims, p.Claim)
		}
	}
	return claims
}

func (b *memBoard) Post(own turns.Claim, ttl time.Duration) []turns.Claim {
	b.postings = slices.DeleteFunc(b.postings, func(p posting) bool { return p.Node == own.Node })
	b.postings = append(b.postings, posting{own, time.Now().Add(ttl)})
	return b.Read()
}

func claim(node uint64, ticket, n int64) turns.Claim {
	return turns.Claim{Node: node, Ticket: ticket, N: n}
}

// A node is a line with the arguments that its methods need.
type node struct {
	turns.Line
	id    uint64
	board *memBoard
}

// newNode returns the node self on a board that shows claims.
func newNode(claims ...turns.Claim) *node {
	board := &memBoard{}
	for _, c := range claims {
		board.Post(c, turns.ClaimTTL)
	}
	return &node{id: self, board: board}
}

// peer returns another node on nd's board.
func (nd *node) peer(id uint64) *node { return &node{id: id, board: nd.board} }

func (nd *node) ahead(n int64) int64 { return nd.Ahead(nd.board, nd.id, n) }

func (nd *node) join(n int64) {
	nd.ahead(n)
	nd.Join(nd.board, n)
}

// posted returns the claim of nd that other nodes see, or the zero claim.
func (nd *node) posted() turns.Claim {
	for _, c := range nd.board.Read() {
		if c.Node == nd.id {
			return c
		}
	}
	return turns.Claim{}
}

func check[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

func runInBubble(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { testkit.Bubble(t, f) })
}

type claims = []turns.Claim

func TestLineAhead(t *testing.T) {
	for name, tc := range map[string]struct {
		credit int64
		board  claims
		want   int64
	}{
		"empty board":                {},
		"not in line":                {board: claims{claim(1, 0, 2), claim(9, 70, 3)}, want: 5},
		"not in line, with credit":   {credit: 10, board: claims{claim(1, 0, 2), claim(9, 70, 3)}, want: 5},
		"first":                      {board: claims{claim(1, 4, 2), claim(self, 3, 1)}},
		"in the middle":              {board: claims{claim(1, 9, 2), claim(self, 8, 1), claim(9, 0, 3)}, want: 3},
		"lower node wins a tie":      {board: claims{claim(1, 8, 2), claim(self, 8, 1), claim(9, 8, 3)}, want: 2},
		"others catch up":            {credit: 10, board: claims{claim(1, 2, 1), claim(2, 4, 1), claim(self, 8, 1)}, want: 6 + 4},
		"by no more than the credit": {credit: 10, board: claims{claim(1, 2, 1), claim(self, 80, 1)}, want: 10},
		"by no less than the claim":  {credit: 10, board: claims{claim(1, 7, 4), claim(self, 8, 1)}, want: 4},
		"saturated, not in line":     {board: claims{claim(1, 0, math.MaxInt64), claim(2, 1, 2)}, want: math.MaxInt64},
		"saturated, in line":         {board: claims{claim(1, 0, math.MaxInt64), claim(2, 1, 2), claim(self, 2, 1)}, want: math.MaxInt64},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(tc.board...)
			nd.Credit = tc.credit
			before := nd.posted()
			check(t, "Ahead", nd.ahead(1), tc.want)
			check(t, "claim", nd.posted(), before)
			check(t, "Joined", nd.Joined(), before.N > 0)
		})
	}
}

func TestLineJoinsAtTheBack(t *testing.T) {
	for name, tc := range map[string]struct {
		board  claims
		ticket int64
	}{
		"empty board":      {},
		"unsorted board":   {claims{claim(1, 7, 1), claim(9, 3, 1)}, 8},
		"already in line":  {claims{claim(1, 7, 1), claim(self, 3, 1)}, 3},
		"saturated ticket": {claims{claim(1, math.MaxInt64, 1)}, math.MaxInt64},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(tc.board...)
			nd.join(2)
			check(t, "claim", nd.posted(), claim(self, tc.ticket, 2))
			check(t, "Joined", nd.Joined(), true)
			nd.ahead(4)
			check(t, "claim of the next waiter", nd.posted(), claim(self, tc.ticket, 4))
		})
	}
}

func TestLineJoinNeedsAhead(t *testing.T) {
	nd := newNode()
	nd.Join(nd.board, 1)
	check(t, "Joined", nd.Joined(), false)
	check(t, "calls of the board", nd.board.calls, 0)
}

func TestLineServed(t *testing.T) {
	for name, tc := range map[string]struct {
		credit, n int64
		others    claims
		ticket    int64 // it starts at 10
	}{
		"alone":                     {credit: 8, n: 3, ticket: 10},
		"to the back":               {n: 3, others: claims{claim(1, 20, 1), claim(2, 11, 1)}, ticket: 21},
		"never forward":             {n: 3, others: claims{claim(1, 2, 1)}, ticket: 10},
		"by the events taken":       {credit: 8, n: 3, others: claims{claim(1, 15, 1)}, ticket: 13},
		"by at most the credit":     {credit: 8, n: 30, others: claims{claim(1, 15, 1)}, ticket: 18},
		"to within credit of last":  {credit: 8, n: 3, others: claims{claim(1, 99, 1)}, ticket: 92},
		"to no more than the limit": {credit: math.MaxInt64, n: math.MaxInt64, others: claims{claim(1, 15, 1)}, ticket: math.MaxInt64},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(append(tc.others, claim(self, 10, tc.n))...)
			nd.Credit = tc.credit
			nd.ahead(tc.n)
			nd.Served(tc.n)
			nd.ahead(1)
			check(t, "ticket", nd.posted().Ticket, tc.ticket)
		})
	}
}

func TestLineGaveUp(t *testing.T) {
	for name, tc := range map[string]struct {
		others claims
		ticket int64 // it starts at 10, with a claim for 3
	}{
		"alone":                  {nil, 10},
		"before an equal claim":  {claims{claim(1, 11, 3)}, 10},
		"before a larger claim":  {claims{claim(1, 11, 4)}, 10},
		"before a smaller claim": {claims{claim(1, 11, 2), claim(2, 20, 4)}, 21},
		"already last":           {claims{claim(1, 4, 2)}, 10},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(append(tc.others, claim(self, 10, 3))...)
			nd.ahead(3)
			nd.GaveUp()
			nd.ahead(1)
			check(t, "ticket", nd.posted().Ticket, tc.ticket)
		})
	}
}

func TestLineLeave(t *testing.T) {
	serve := func(nd *node) { nd.Served(1) }
	for name, tc := range map[string]struct {
		credit int64
		before func(*node)
		away   time.Duration
		kept   bool
	}{
		"unserved":              {credit: 20, before: func(*node) {}},
		"served without credit": {before: serve},
		"back in time":          {credit: 20, before: serve, away: 20*ms - 1, kept: true},
		"back too late":         {credit: 20, before: serve, away: 20 * ms},
		"next waiter unserved":  {credit: 20, before: func(nd *node) { nd.Served(1); nd.ahead(1) }},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(claim(self, 0, 1), claim(1, 9, 1))
			nd.Credit = tc.credit
			nd.ahead(1)
			tc.before(nd)
			nd.Leave(nd.board)
			check(t, "Joined", nd.Joined(), false)
			time.Sleep(tc.away)
			check(t, "the claim stands", nd.posted().N > 0, tc.kept)

			returned := nd.peer(self) // a new queue has a new Line
			returned.join(1)
			want := int64(10)
			if tc.kept {
				want = 1
			}
			check(t, "ticket on return", returned.posted().Ticket, want)
		})
	}
}

func TestLineLeaveWithoutClaim(t *testing.T) {
	nd := newNode()
	nd.ahead(1)
	nd.Leave(nd.board)
	check(t, "postings", len(nd.board.postings), 0)
}

func TestLineReusesItsView(t *testing.T) {
	three := claims{claim(1, 1, 1), claim(2, 2, 1), claim(self, 3, 2)}
	for name, tc := range map[string]struct {
		board    claims
		lag, age time.Duration
		spare    int64
		join     bool
		want     int // calls for 2 events that do not use the board, of 10
	}{
		"unopposed":              {age: 20*ms - 1, want: 10},
		"unopposed, in line":     {join: true, want: 10},
		"unopposed, old view":    {age: 20 * ms},
		"unopposed, with lag":    {lag: ms},
		"opposed":                {board: three},
		"spare, with lag":        {lag: ms, spare: 8, want: 2},
		"spare among three":      {board: three, spare: 36, want: 3},
		"spare below one call":   {board: three, spare: 11},
		"spare, old view":        {board: three, spare: 36, age: 20 * ms},
		"spare ends with a wait": {board: three, spare: 36, join: true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(tc.board...)
			nd.Lag = tc.lag
			nd.ahead(2)
			nd.Spare(tc.spare)
			if tc.join {
				nd.Join(nd.board, 2)
			}
			time.Sleep(tc.age)
			reused := 0
			for calls := nd.board.calls; reused < 10; reused++ {
				ahead := nd.ahead(2)
				if nd.board.calls > calls {
					break
				}
				check(t, "Ahead", ahead, 0)
			}
			check(t, "calls without the board", reused, tc.want)
		})
	}
}

func TestLineSpareEndsWithItsView(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		nd := newNode(claim(1, 0, 3))
		nd.ahead(1)
		nd.Spare(100)
		time.Sleep(20 * ms)
		nd.ahead(1)
		check(t, "Ahead", nd.ahead(1), 3)
	})
}

func TestLineUnseen(t *testing.T) {
	const lag = 10 * ms
	for name, tc := range map[string]struct {
		board claims
		step  func(*node) // 4 ms after joining
		want  time.Duration
	}{
		"new claim":       {nil, func(*node) {}, 6 * ms},
		"renewed":         {claims{claim(1, 0, 1)}, func(nd *node) { nd.join(1) }, 6 * ms},
		"moved back":      {claims{claim(1, 0, 1)}, func(nd *node) { nd.Served(1) }, lag},
		"served alone":    {nil, func(nd *node) { nd.Served(1) }, 6 * ms},
		"back to others":  {claims{claim(1, 0, 1)}, func(nd *node) { nd.Leave(nd.board); nd.ahead(1) }, lag},
		"back to nobody":  {nil, func(nd *node) { nd.Leave(nd.board); nd.ahead(1) }, 6 * ms},
		"the lag is over": {nil, func(*node) { time.Sleep(6 * ms) }, 0},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(tc.board...)
			nd.Lag = lag
			nd.join(1)
			time.Sleep(4 * ms)
			tc.step(nd)
			check(t, "Unseen", nd.Unseen(), tc.want)
		})
	}
}

func TestLinePoll(t *testing.T) {
	for name, tc := range map[string]struct {
		ticket      int64 // the other node's is 5
		still, want time.Duration
		moves       bool
	}{
		"just read":   {ticket: 9, want: 2 * ms},
		"behind":      {ticket: 9, still: 80 * ms, want: 20 * ms},
		"first":       {ticket: 1, still: 80 * ms, want: 10 * ms},
		"long idle":   {ticket: 9, still: time.Second, want: 100 * ms},
		"moved again": {ticket: 9, still: time.Second, moves: true, want: 2 * ms},
	} {
		runInBubble(t, name, func(t *testing.T) {
			nd := newNode(claim(1, 5, 1), claim(self, tc.ticket, 1))
			nd.ahead(1)
			time.Sleep(tc.still)
			if tc.moves {
				nd.board.Post(claim(1, 6, 1), turns.ClaimTTL)
			}
			nd.ahead(1)
			check(t, "Poll", nd.Poll(), tc.want)
		})
	}
}

func TestLineClaimExpiresUnlessRenewed(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		nd := newNode()
		crashed, alive := nd.peer(1), nd.peer(2)
		crashed.join(4)
		alive.join(2)
		nd.join(1)
		time.Sleep(turns.ClaimTTL - 1)
		alive.ahead(2)
		check(t, "Ahead before expiry", nd.ahead(1), 6)
		time.Sleep(time.Nanosecond)
		check(t, "Ahead at expiry", nd.ahead(1), 2)
		time.Sleep(turns.ClaimTTL - 2)
		check(t, "Ahead before the renewal expires", nd.ahead(1), 2)
		time.Sleep(time.Nanosecond)
		check(t, "Ahead when the renewal expires", nd.ahead(1), 0)
	})
}

func TestLineWithNilBoard(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var line turns.Line
		check(t, "Ahead", line.Ahead(nil, self, 1), 0)
		line.Join(nil, 1)
		line.Spare(9)
		line.Served(1)
		line.GaveUp()
		check(t, "Joined", line.Joined(), false)
		check(t, "Poll", line.Poll(), 100*ms)
		check(t, "Unseen > 0", line.Unseen() > 0, false)
		line.Leave(nil)

		nd := newNode(claim(1, 0, 3))
		nd.ahead(1)
		nd.Join(nil, 1)
		check(t, "Joined after the board has gone", nd.Joined(), false)
		nd.join(1)
		check(t, "Ahead after the board has gone", nd.Ahead(nil, self, 1), 0)
		nd.Leave(nil)
		check(t, "Joined after Leave", nd.Joined(), false)
	})
}

// A load is a node whose callers always want more.
type load struct {
	n     int64 // events per call
	every int   // milliseconds between attempts
	loops bool  // it has one caller, so its queue is empty after each call
}

// simulate returns the events that each node gets from a key that is refilled to capacity every 200 ms.
func simulate(capacity, credit int64, periods int, loads []load) []int64 {
	const period = 200
	board := &memBoard{}
	nodes := make([]node, len(loads))
	for i, l := range loads {
		nodes[i] = node{Line: turns.Line{Credit: credit}, id: uint64(i + 1), board: board}
		nodes[i].join(l.n)
	}
	events := make([]int64, len(loads))
	var available int64
	for tick := range periods * period {
		time.Sleep(ms)
		if tick%period == period/4 { // all nodes have seen each other before the first refill
			available = capacity
		}
		for i, l := range loads {
			if tick%l.every != 0 {
				continue
			}
			nd := &nodes[i]
			if available < nd.ahead(l.n)+l.n {
				nd.Join(board, l.n)
				continue
			}
			available -= l.n
			events[i] += l.n
			nd.Served(l.n)
			if l.loops {
				nd.Leave(board)
				nd.Line = turns.Line{Credit: credit}
			}
		}
	}
	return events
}

var mixedLoads = map[string][]load{
	"equal calls":       {{n: 1, every: 1}, {n: 1, every: 2}, {n: 1, every: 5}},
	"small calls first": {{n: 1, every: 1}, {n: 5, every: 3}},
	"large calls first": {{n: 6, every: 1}, {n: 1, every: 3}},
	"four sizes":        {{n: 3, every: 2}, {n: 1, every: 1}, {n: 5, every: 1}, {n: 2, every: 4}},
	"callers in a loop": {{n: 5, every: 1, loops: true}, {n: 1, every: 2, loops: true}, {n: 2, every: 3}},
}

func TestLineWithCreditSharesEvents(t *testing.T) {
	const capacity, periods = 30, 20
	for name, loads := range mixedLoads {
		runInBubble(t, name, func(t *testing.T) {
			events := simulate(capacity, capacity, periods, loads)
			var total, largest int64
			for i, l := range loads {
				total += events[i]
				largest = max(largest, l.n)
			}
			// Nodes start one ticket apart, and the run can end in the middle of a round.
			if slices.Max(events)-slices.Min(events) > largest+int64(len(loads)) {
				t.Errorf("events = %v, want equal shares", events)
			}
			if want := periods * (capacity - largest + 1); total < want {
				t.Errorf("%d events were used, want at least %d", total, want)
			}
		})
	}
}

// Without credit, and with events for only one large call at a time, no size of call is starved.
func TestLineWithoutCreditStarvesNobody(t *testing.T) {
	const capacity, periods = 6, 20
	for name, loads := range mixedLoads {
		runInBubble(t, name, func(t *testing.T) {
			for i, events := range simulate(capacity, 0, periods, loads) {
				if calls, want := int(events/loads[i].n), periods/len(loads); calls < want {
					t.Errorf("node %d completed %d calls, want at least %d", i+1, calls, want)
				}
			}
		})
	}
}

func TestClaimsAhead(t *testing.T) {
	early, late := claim(9, 1, 2), claim(1, 7, 3)
	nd := newNode(early)
	nd.ahead(1)
	nd.Join(nd.board, 1)
	nd.board.Post(late, turns.ClaimTTL)
	nd.ahead(1)
	if got := nd.ClaimsAhead(); !slices.Equal(got, []turns.Claim{early}) {
		t.Errorf("in line: got %v, want %v", got, early)
	}
	nd.Leave(nd.board)
	if got := nd.ClaimsAhead(); !slices.Equal(got, []turns.Claim{early, late}) {
		t.Errorf("outside the line: got %v, want both", got)
	}
}
