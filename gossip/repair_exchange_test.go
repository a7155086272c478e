package gossip

import "testing"

// A COMPARE with the ID of the response in progress continues or confirms that response. With another ID it
// is a new request, or stale if it claims to have parts.
func TestCompareRole(t *testing.T) {
	response := &outgoingTransfer{chunk: chunk{Request: 7, Parts: 3}}
	for _, c := range []struct {
		response *outgoingTransfer
		m        compare
		want     compareRole
	}{
		{nil, compare{Request: 7}, compareRequests},
		{nil, compare{Request: 7, Have: 1}, compareStale},
		{response, compare{Request: 8}, compareRequests},
		{response, compare{Request: 8, Have: 3}, compareStale},
		{response, compare{Request: 7}, compareContinues},
		{response, compare{Request: 7, Have: 2}, compareContinues},
		{response, compare{Request: 7, Have: 3}, compareConfirms},
	} {
		if got := c.m.role(c.response); got != c.want {
			t.Errorf("%+v, response in progress %t: role %d, want %d", c.m, c.response != nil, got, c.want)
		}
	}
}

// A donor sends more of its response when the requester confirms a new part. It resends on request only if
// the link has no backlog.
func TestContinueResponse(t *testing.T) {
	const now = 1000 * ms
	for name, c := range map[string]struct {
		m                           compare
		backlogged, sends, progress bool
	}{
		"confirms a part":            {m: compare{Have: 2}, sends: true, progress: true},
		"confirms despite a backlog": {m: compare{Have: 2}, backlogged: true, sends: true, progress: true},
		"confirms nothing new":       {m: compare{Have: 1}},
		"asks again":                 {m: compare{Have: 2, Again: true}, sends: true},
		"asks again in a backlog":    {m: compare{Have: 2, Again: true}, backlogged: true},
	} {
		g, l := New(Config{}), &link{state: linkEstablished}
		l.transfer = &outgoingTransfer{
			chunk: chunk{Parts: 3}, bodies: make([][]byte, 3), sentAt: []int64{now, now, 0}, sentParts: 2, reported: 1, handsOver: true,
		}
		if c.backlogged {
			l.unacked = []inflightBatch{{}}
		}
		g.repair.continueResponse(now, l, &c.m)
		if sends, progress := len(g.Output().Frames) > 0, g.repair.handOverAt == now; sends != c.sends || progress != c.progress {
			t.Errorf("%s: sends %t, progress of the handover %t; want %t, %t", name, sends, progress, c.sends, c.progress)
		}
	}
}

func TestCompareSoonPostponesComparisons(t *testing.T) {
	p := New(Config{}).repair
	const last = maxSettleDelay + settleDelay + lastResortDelay - 1
	for _, c := range []struct{ now, postponedAt int64 }{
		{0, 0},
		{maxSettleDelay / 2, maxSettleDelay / 2},
		{maxSettleDelay - 1, maxSettleDelay - 1},
		{maxSettleDelay, maxSettleDelay - 1}, // overdue
		{last, maxSettleDelay - 1},           // still the same period
		{last + settleDelay + lastResortDelay, last + settleDelay + lastResortDelay},
	} {
		p.exchange = &exchange{}
		p.compareSoon(c.now, 2, allChunks)
		abandoned := p.exchange == nil
		if p.resumeAt != c.postponedAt+settleDelay || p.sourceWait.since != c.postponedAt || p.wakeAt != c.now || abandoned != (c.now == c.postponedAt) {
			t.Errorf("%+v: resumes at %d, waits since %d, abandoned %t; want the wait to start at postponedAt, and the exchange abandoned only then", c, p.resumeAt, p.sourceWait.since, abandoned)
		}
	}
	p = New(Config{}).repair
	p.leaving = true
	if p.compareSoon(0, 2, allChunks); p.resumeAt != 0 {
		t.Error("a leaving node postpones its comparisons")
	}
}
