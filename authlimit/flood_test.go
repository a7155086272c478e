package authlimit_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit"
)

const smallTable = 4096

func withSmallTable(l layout) layout {
	l.configure = func(c *stint.Config) { c.MaxKeys = smallTable }
	return l
}

// floodOne makes five guesses at an invented name, from an address of its own.
func (f *fleet) floodOne(i int) {
	for guess := range 5 {
		f.check(fmt.Sprintf("2001:db8:%x:%x::", i>>16, i&0xffff), fmt.Sprint("invented", i), fmt.Sprint("guess", guess))
	}
}

func TestFloodLocksNobodyElseOut(t *testing.T) {
	testkit.Long(t)
	for kind, create := range map[string]constructor{"passwords": authlimit.NewPasswords, "codes": authlimit.NewCodes} {
		for _, quotas := range []int{0, smallTable} {
			t.Run(fmt.Sprint(kind, " beside ", quotas, " quotas"), func(t *testing.T) {
				run(t, create, authlimit.Options{}, func(f *fleet) {
					f.hashTime = 0
					for i := range quotas {
						f.Nodes[0].Allow(fmt.Sprint(i), stint.PerDay(10).WithName("quota"))
					}
					for batch := range map[string]int{"passwords": 3, "codes": 10}[kind] {
						inParallel(500, nil, func(i int) error { f.floodOne(500*batch + i); return nil })
					}
					f.atOnce(20, "203.0.113.#", "user#", "right", 20, nil)
					if stats := f.Nodes[0].Stats(); stats.Keys < smallTable*9/10 {
						f.Errorf("the table has %d keys, want it full", stats.Keys)
					}
				}, withSmallTable(testkit.Size(oneNode, owner, owner)))
			})
		}
	}
}

// This measures how often a flood ends a lockout. A guesser tries one locked target after each five guesses of a
// flood, which has 1,000 a second. The rates are daily, so that every further guess is due to an eviction.
// On one node with a table of 4,096 keys, the flood buys about 20 more guesses at a locked code, 75 at a locked
// address and name, and none at a locked account.
func TestGuessesThatAFloodBuys(t *testing.T) {
	testkit.Sweep(t)
	const flood = 100_000
	codes := authlimit.Options{Limit: stint.PerDay(5)}
	passwords := authlimit.Options{Limit: stint.PerDay(5), PerAddress: stint.PerDay(100), PerAccount: stint.PerDay(100)}
	for _, tt := range []struct {
		name, address string
		create        constructor
		options       authlimit.Options
		allowed, most int
	}{
		{"one address and name", home, authlimit.NewPasswords, passwords, 5, 75},
		{"an account", "2001:db9:#::", authlimit.NewPasswords, passwords, 100, 0},
		{"a code", home, authlimit.NewCodes, codes, 5, 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run(t, tt.create, tt.options, func(f *fleet) {
				f.hashTime = time.Millisecond
				f.inTurn(tt.allowed+1, tt.address, "ann", "guess#", tt.allowed, authlimit.ErrWrong)
				bought := 0
				for i := range flood / 5 {
					f.floodOne(i)
					for errors.Is(f.numbered(1000+bought, tt.address, "ann", "guess#"), authlimit.ErrWrong) {
						bought++
					}
				}
				f.Logf("%d guesses at other names bought %d", flood, bought)
				if bought > tt.most {
					f.Errorf("want at most %d", tt.most)
				}
			}, withSmallTable(oneNode))
		})
	}
}
