package authlimit

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/budget"
)

// TestSafetyRules checks the decision for every combination of facts.
func TestSafetyRules(t *testing.T) {
	const states = int(budget.Blocked) + 1
	for i := range 2 * states * states * states * states * states {
		f, rest := passwordFacts{known: i%2 == 1}, i/2
		for j, c := range []*counter{&f.pair, &f.address, &f.account, &f.reserve, &f.repeats} {
			c.State, c.RetryAfter = budget.State(rest%states), time.Duration(j+1)
			rest /= states
		}
		asGuess := decidePassword(&f)
		f.repeated = true
		asRepeat := decidePassword(&f)

		held := func(c counter) bool { return c.State == budget.Held }
		usesReserve := f.known && held(f.reserve) && f.account.State != budget.Blocked
		for rule, broken := range map[string]bool{
			"a lockout is the same for every password":   asGuess.stops() && asRepeat != asGuess,
			"a guess needs three holds":                  asGuess.action == allow && !(held(f.pair) && held(f.address) && (held(f.account) || usesReserve)),
			"a repeat needs those, and its own":          asRepeat.action == allow && !(asGuess.action == allow && held(f.repeats)),
			"repeats deny no other password":             asGuess.counter == &f.repeats,
			"only a known address gets the reserve":      asGuess.counter == &f.reserve && !f.known,
			"a lockout neither waits nor holds":          (f.pair.State.Final() || f.address.State.Final()) && asGuess.action != deny,
			"attempts in progress cause no lockout":      asRepeat.action == deny && !asRepeat.counter.State.Final(),
			"a lockout reports the longest of its waits": asGuess.counter == &f.pair && f.address.State.Final(),
		} {
			if broken {
				t.Fatalf("%s: %+v gives %v for a guess and %v for a repeat", rule, f, asGuess.action, asRepeat.action)
			}
		}
	}
}

func TestPasswordID(t *testing.T) {
	open := func(seed []byte) *passwords {
		node, err := stint.Open(stint.Config{HashSeed: seed})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Stop)
		return &passwords{node: node}
	}
	id := func(p *passwords, address, name, password string) string {
		a := passwordAttempt{guard: p, presented: Attempt{Name: name, Secret: password}}
		a.address.key = address
		return a.passwordID()
	}
	secret, public := open([]byte("a secret of 16 B")), open(nil)

	// 2,000 passwords have about 30 collisions in 16 bits.
	first, collisions := map[string]string{}, 0
	for i := range 2000 {
		password := fmt.Sprint(i)
		here := id(secret, "a", "ann", password)
		if other, found := first[here]; found {
			collisions++
			if there := id(secret, "b", "Ann", password); there == here || there != id(secret, "b", "Ann", other) {
				t.Errorf("another address and name tell %s from %s, or share their ID", password, other)
			}
		}
		first[here] = password
	}
	if collisions < 20 || collisions > 45 {
		t.Errorf("got %d collisions, want about 30", collisions)
	}

	withSeed, without := id(secret, "a", "ann", "x"), id(public, "a", "ann", "x")
	defer func(key []byte) { processKey = key }(processKey)
	processKey = []byte("of another process")
	if id(secret, "a", "ann", "x") != withSeed || id(open([]byte("another seed, 16")), "a", "ann", "x") == withSeed {
		t.Error("with a secret seed, the ID must depend on it and not on the process")
	}
	if id(public, "a", "ann", "x") == without {
		t.Error("with the default seed, another process can compute the ID")
	}
}
