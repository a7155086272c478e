package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/stinttest"
)

// The verdict also agrees with requests under rules in Go that set plans, after each change that the page or the
// command makes. A change that the next request would undo must therefore be refused.
func TestVerdictAgreesWithRequestsUnderPlans(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size(6, 100, 2000)) {
		testkit.Bubble(t, func(t *testing.T) {
			w := newPlanWorld(t, seed)
			for range 30 {
				customer, address := pick(w.world, "acme", "globex", "contract"), pick(w.world, worldAddresses...)
				w.step(customer, address)
				w.compare(customer, address)
			}
		})
	}
}

// A planWorld is two replicas of a service. Each customer has a plan, except "contract".
type planWorld struct {
	*world
	plans map[string]stint.Limit
}

type customerKey struct{}

func newPlanWorld(t *testing.T, seed uint64) planWorld {
	w := planWorld{world: &world{T: t, rng: rand.New(rand.NewPCG(seed, 1)), identify: true, history: []string{fmt.Sprint("seed ", seed)}}}
	w.plans = map[string]stint.Limit{"acme": stint.PerDay(7), "globex": stint.PerDay(3)}
	address, err := httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}})
	if err != nil {
		t.Fatal(err)
	}
	planOf := func(r *http.Request) (stint.Limit, bool) {
		plan, found := w.plans[r.Header.Get("X-Customer")]
		return plan, found
	}
	log := slog.New(slog.DiscardHandler)
	for _, node := range stinttest.Cluster(t, 2) {
		limited := httplimit.Must(node, httplimit.Options{Logger: log, Rules: []httplimit.Rule{
			{Limit: stint.PerDay(3).WithName("quota"), Key: httplimit.Value(customerKey{}), Rate: planOf},
			{Limit: stint.PerDay(12).WithName("client"), Key: address},
		}})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		if w.service == nil {
			w.service = limited
		}
		w.page = New(node, log).EmbeddedPage(func(*http.Request) bool { return true }, nil)
	}
	for customer := range w.plans { // a node learns a plan from a request
		w.request(customer, unusedAddress)
	}
	return w
}

// request returns the seconds for which a request is denied, or 0.
func (w planWorld) request(customer, address string) float64 {
	r := w.newRequest("/", "", address, worldCaller{header: "X-Customer: " + customer})
	response := w.send(r.WithContext(context.WithValue(r.Context(), customerKey{}, customer)))
	w.history = append(w.history, fmt.Sprint(customer, " from ", address, ": ", response.Code))
	time.Sleep(time.Second)
	if response.Code == http.StatusOK {
		return 0
	}
	seconds, err := strconv.ParseFloat(response.Header().Get("Retry-After"), 64)
	if err != nil {
		return math.Inf(1)
	}
	return seconds
}

func (w planWorld) step(customer, address string) {
	const override = "override?" + api.KeepPlan
	limit, key := "quota", customer
	if w.rng.IntN(4) == 0 {
		limit, key = "client", address
	}
	rate := `, "rate": ` + pick(w.world, `"1/day"`, `"20/day"`, `"blocked"`)
	switch w.rng.IntN(9) {
	case 0:
		w.change("ban", limit, key, `, "for": 7200`)
	case 1, 2, 3:
		w.change(pick(w.world, "reset", "unban"), limit, key, "")
	case 4:
		w.change(override, limit, key, rate)
	case 5:
		w.change(override, limit, key, rate+pick(w.world, `, "for": 7200`, `, "for": 7200, "temporary": true`))
	case 6:
		w.change(override, limit, key, `, "remove": true, "temporary": true`)
	case 7:
		if customer == "contract" { // as after the page's question
			w.change("override", limit, key, rate)
		}
	default:
		w.changePlan(customer, address)
	}
}

// changePlan gives a customer another plan, and sends the requests that apply it.
func (w planWorld) changePlan(customer, address string) {
	before, found := w.plans[customer]
	if !found {
		return
	}
	after := stint.PerDay(max(before.Events+pick(w.world, int64(1), 1, 4, 4, -2), 1))
	w.plans[customer] = after
	w.request(customer, address)
	if after.Events < before.Events {
		time.Sleep(5 * time.Minute) // a downgrade can wait that long
		w.request(customer, address)
	}
}

func (w planWorld) compare(customer, address string) {
	v := w.lookUp(customer, address).Verdict
	promised := 0.0
	for _, c := range claimsOf(v) {
		promised = max(promised, c.seconds)
	}
	denied := w.request(customer, address)
	// A temporary override that blocks the key names its end, but the response has no Retry-After.
	isOnTime := math.IsInf(denied, 1) || math.Abs(promised-denied) <= 0.05*denied+1
	if (promised > 0) != (denied > 0) || (v.Tone == "bad") != (denied > 0) || !isOnTime {
		w.Fatalf("%s at %s is denied for %v s, but the verdict is %+v\n%s", customer, address, denied, v, strings.Join(w.history, "\n"))
	}
}
