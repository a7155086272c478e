package op

import "testing"

func TestRoutes(t *testing.T) {
	usual, storeFirst, memoryFirst := [3]Route{Owner, Store, Memory}, [3]Route{Store, Owner, Memory}, [3]Route{Memory, Owner, Store}
	for name, c := range map[string]struct {
		items []Item
		want  [3]Route
	}{
		"the least room comes first":            {[]Item{{Route: Owner, Room: 9}, {Route: Store, Room: 1}}, storeFirst},
		"a tie goes to the owner":               {[]Item{{Route: Store}, {Route: Owner, Harm: Banning}, {Route: Memory}}, usual},
		"memory precedes an owner":              {[]Item{{Route: Owner, Room: 9}, {Route: Memory, Room: 1}}, memoryFirst},
		"memory gives way to the store":         {[]Item{{Route: Store, Room: 9, Harm: LongWait}, {Route: Memory, Room: 1}}, usual},
		"also if it has a ban itself":           {[]Item{{Route: Store, Room: 9}, {Route: Memory, Room: 1, Harm: Banning}}, usual},
		"but not if the store would ban":        {[]Item{{Route: Store, Room: 9, Harm: Banning}, {Route: Memory, Room: 1}}, memoryFirst},
		"or if an owner would ban beside a key": {[]Item{{Route: Store, Room: 9}, {Route: Owner, Room: 9, Harm: Banning}, {Route: Memory}}, memoryFirst},
	} {
		if got := Routes(c.items); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestStoreKeepsOrder(t *testing.T) {
	small, large := Item{Route: Store, Room: 1}, Item{Route: Store, Room: 9}
	quota := Item{Route: Store, Room: 9, Harm: LongWait}
	leased, owned := quota, quota
	leased.Taken, owned.Route = true, Owner
	for name, c := range map[string]struct {
		items []Item
		want  bool
	}{
		"beside a quota":         {[]Item{quota, small}, true},
		"one key":                {[]Item{quota}, false},
		"equal keys":             {[]Item{quota, quota}, false},
		"only short waits":       {[]Item{small, large}, false},
		"a lease has the quota":  {[]Item{small, large, leased}, false},
		"an owner has the quota": {[]Item{small, large, owned}, false},
	} {
		if got := StoreKeepsOrder(c.items); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestTakesOfOneKeyShareTheirOrder(t *testing.T) {
	for name, c := range map[string]struct {
		first, second Route
		key           string
		shares        bool
	}{
		"one key":       {Owner, Owner, "a", true},
		"another key":   {Owner, Owner, "b", false},
		"another route": {Owner, Store, "a", false},
		"in memory":     {Memory, Memory, "a", false},
	} {
		items := []Item{{Req: Request{Key: "a"}, Route: c.first, Total: 1}, {Req: Request{Key: c.key}, Route: c.second, Total: 2}}
		SetOrder(items[:1], 30, Banning)
		SetOrder(items, 10, ShortWait)
		if items[1].Room != 5 || (Compare(&items[0], &items[1]) == 0) != c.shares {
			t.Errorf("%s: got %+v", name, items)
		}
	}
}
