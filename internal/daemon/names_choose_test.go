package daemon

import (
	"slices"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/rules"
)

func TestChoose(t *testing.T) {
	const unfit, loose, specific, stored = keyform.Unfit, keyform.Loose, keyform.Specific, keyform.Stored
	key := func(text string, fit int, facts ...string) candidate {
		has := func(fact string) bool { return slices.Contains(facts, fact) }
		return candidate{
			Target: rules.Target{Key: text, Secret: has("secret")}, fit: fit, together: has("together"),
			state: keyState{used: has("used"), banned: has("banned")},
		}
	}
	keys := func(all []candidate) string {
		var texts []string
		for _, c := range all {
			texts = append(texts, c.Key)
		}
		return strings.Join(texts, ",")
	}
	for _, tt := range []struct {
		why, name         string
		all               []candidate
		unban             bool // only bans matter
		best, other, with string
	}{
		{why: "without state, the best fit", name: "ip", best: "2:ip",
			all: []candidate{key("2:ip", specific), key("1:ip", loose)}},
		{why: "equal fits are ambiguous", name: "a", best: "1:a,2:a",
			all: []candidate{key("1:a", loose), key("2:a", loose), key("a", unfit)}},
		{why: "state outranks fit", name: "ip", best: "1:ip",
			all: []candidate{key("2:ip", specific), key("1:ip", loose, "used")}},
		{why: "two keys with state are ambiguous", name: "ip", best: "2:ip,1:ip",
			all: []candidate{key("2:ip", specific, "used"), key("1:ip", loose, "used")}},
		{why: "only the operation's state counts", name: "ip", unban: true, best: "1:ip",
			all: []candidate{key("2:ip", specific, "used"), key("1:ip", loose, "banned")}},
		{why: "a stored key means itself", name: "1:a", best: "1:a", other: "1:1:a",
			all: []candidate{key("1:a", stored), key("1:1:a", loose, "used")}},
		{why: "usage makes a program's own key fit", name: "cron", best: "cron",
			all: []candidate{key("1:cron", loose), key("cron", unfit, "used")}},
		{why: "a ban does not make a key fit", name: "cron", best: "1:cron",
			all: []candidate{key("1:cron", loose), key("cron", unfit, "banned")}},
		{why: "the name itself wins a tie", name: "a", best: "a", other: "1:a",
			all: []candidate{key("1:a", loose, "used"), key("a", loose, "used")}},
		{why: "but not against a digest", name: "a", best: "digest,a",
			all: []candidate{key("digest", loose, "secret"), key("a", loose)}},
		{why: "spellings change together, without a warning", name: "t", best: "t", with: "Bearer t",
			all: []candidate{key("t", loose, "together", "banned"), key("Bearer t", loose, "together", "banned")}},
		{why: "usage tells spellings apart", name: "t", best: "Bearer t", with: "t",
			all: []candidate{key("t", loose, "together", "banned"), key("Bearer t", loose, "together", "banned", "used")}},
		{why: "spellings do not hide another caller", name: "t", best: "1:t,1:Bearer t,2:t",
			all: []candidate{key("1:t", loose, "together"), key("1:Bearer t", loose, "together"), key("2:t", loose)}},
		{why: "a prefix is read one way", name: "1:t", best: "1:t", with: "1:Bearer t",
			all: []candidate{key("1:t", stored, "together"), key("1:Bearer t", stored, "together"), key("1:1:t", loose, "together")}},
	} {
		matters := anyState
		if tt.unban {
			matters = func(s keyState) bool { return s.banned }
		}
		c := choose(tt.name, tt.all, matters)
		got, want := [3]string{keys(c.best), keys(c.other), keys(c.with)}, [3]string{tt.best, tt.other, tt.with}
		if got != want {
			t.Errorf("%s: got best, other and with %q, want %q", tt.why, got, want)
		}
		if c.best[0].fit < 0 {
			t.Errorf("%s: the chosen key does not fit", tt.why)
		}
	}
}
