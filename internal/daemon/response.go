package daemon

import (
	"math"
	"net/http"
	"strconv"

	"github.com/stint-go/stint/internal/api"
)

// answer writes the decision of a take, or of a list of takes with their results.
func answer(w http.ResponseWriter, d *api.Decision, results ...api.Decision) {
	buf := getBuffer()
	defer putBuffer(buf)
	send(w, decisionStatus(w, d), append(api.AppendDecision(buf.AvailableBuffer(), d, results...), '\n'))
}

// decisionStatus returns 200 or 429. For a denial it sets Retry-After in whole seconds, rounded
// up and at least 1, unless the take can never be allowed.
func decisionStatus(w http.ResponseWriter, d *api.Decision) int {
	if d.OK {
		return http.StatusOK
	}
	if d.RetryAfter >= 0 {
		wait := int64(math.Ceil(d.RetryAfter))
		w.Header().Set("Retry-After", strconv.FormatInt(max(wait, 1), 10))
	}
	return http.StatusTooManyRequests
}
