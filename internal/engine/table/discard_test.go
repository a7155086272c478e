package table

import "testing"

func TestLogDiscardsOnlyUnexpiredRefunds(t *testing.T) {
	const now = 100 * second
	for _, c := range []struct {
		name            string
		used, age, want int64
	}{
		{"above the usage", 5, second, 3},
		{"without an entry", 0, second, 8},
		{"within the usage", 8, second, 0},
		{"expired", 5, 10 * second, 0},
		{"expired, without an entry", 0, 10 * second, 0},
	} {
		tab := New(Config{Record: true})
		l := define(t, tab, "log", logging(20, 10*second))
		tab.Charge(l, 1, now, Row{N: c.used, Start: now - second}, 0)
		tab.Charge(l, 1, now, Row{N: -8, Start: now - c.age}, 0)
		if d, _ := tab.NextDiscard(); d.Refund != c.want {
			t.Errorf("%s: discarded %d, want %d", c.name, d.Refund, c.want)
		}
	}
}
