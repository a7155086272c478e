package replica

import (
	"testing"

	"github.com/stint-go/stint/gossip"
)

func TestScreen(t *testing.T) {
	const equal, late, donor = gossip.ExpectEqual, gossip.TakeHigher, gossip.TakePeer
	for name, c := range map[string]struct {
		facts keyFacts
		want  keyAction
	}{
		"ordinary":                    {keyFacts{ranking: equal}, compareKey},
		"excluded":                    {keyFacts{ranking: donor, excluded: true, limitDiffers: true}, leaveKey},
		"other definition":            {keyFacts{ranking: donor, limitDiffers: true}, skipLimit},
		"other definition, lacking":   {keyFacts{ranking: donor, lacking: true, limitDiffers: true}, compareKey},
		"ours has less doubt":         {keyFacts{ranking: gossip.KeepLocal}, leaveKey},
		"ours kept, though overdrawn": {keyFacts{ranking: gossip.KeepLocal, oursOverdrawn: true}, leaveKey},
		"donor lags":                  {keyFacts{ranking: late, donorLags: true}, leaveKey},
		"donor lags in a conflict":    {keyFacts{ranking: late, lacking: true, donorLags: true}, compareKey},
		"donor lags, with less doubt": {keyFacts{ranking: donor, donorLags: true}, compareKey},
		"donor lags, ours overdrawn":  {keyFacts{ranking: equal, oursOverdrawn: true, donorLags: true}, compareKey},
		"short-lived":                 {keyFacts{ranking: equal, shortLived: true}, leaveKey},
		"short-lived, and both late":  {keyFacts{ranking: late, shortLived: true}, compareKey},
	} {
		if got := screen(&c.facts); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}

func TestVerdict(t *testing.T) {
	const equal, late, donor = gossip.ExpectEqual, gossip.TakeHigher, gossip.TakePeer
	for name, c := range map[string]struct {
		facts keyFacts
		want  keyAction
	}{
		"same":                         {keyFacts{ranking: equal}, leaveKey},
		"higher":                       {keyFacts{ranking: equal, higher: true}, mergeHigher},
		"lower":                        {keyFacts{ranking: equal, lower: true}, keepOurs},
		"higher and lower":             {keyFacts{ranking: equal, higher: true, lower: true}, mergeHigher},
		"evicted":                      {keyFacts{ranking: donor, higher: true, evicted: true}, skipLimit},
		"evicted, lacking":             {keyFacts{ranking: donor, lacking: true, higher: true, evicted: true}, takeTheirs},
		"more coverage":                {keyFacts{ranking: donor, lacking: true, lower: true}, takeTheirs},
		"more coverage, but forgets":   {keyFacts{ranking: donor, lacking: true, lower: true, donorForgets: true}, keepOurs},
		"theirs overdrawn, higher":     {keyFacts{ranking: donor, theirsOverdrawn: true, higher: true}, keepOurs},
		"theirs overdrawn, lower":      {keyFacts{ranking: donor, theirsOverdrawn: true, lower: true}, keepOurs},
		"theirs overdrawn, same":       {keyFacts{ranking: donor, theirsOverdrawn: true}, leaveKey},
		"ours overdrawn":               {keyFacts{ranking: late, oursOverdrawn: true, lower: true}, takeTheirs},
		"ours overdrawn, but forgets":  {keyFacts{ranking: late, oursOverdrawn: true, lower: true, donorForgets: true}, keepOurs},
		"less doubt":                   {keyFacts{ranking: donor, lower: true}, takeTheirs},
		"late, lower debt":             {keyFacts{ranking: late, exhausted: true, lower: true}, takeTheirs},
		"late, higher debt":            {keyFacts{ranking: late, exhausted: true, higher: true}, keepOurs},
		"in time, higher debt":         {keyFacts{ranking: equal, exhausted: true, higher: true}, mergeHigher},
		"conflict, higher debt":        {keyFacts{ranking: late, lacking: true, exhausted: true, higher: true}, mergeHigher},
		"conflict, lower":              {keyFacts{ranking: late, lacking: true, lower: true}, keepOurs},
		"conflict, lower after refund": {keyFacts{ranking: late, lacking: true, lower: true, lacksRefunds: true}, mergeHigher},
		"conflict, same after refund":  {keyFacts{ranking: late, lacking: true, lacksRefunds: true}, leaveKey},
	} {
		if got := verdict(&c.facts); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}
