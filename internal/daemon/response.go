package daemon

import (
	"math"
	"net/http"
	"strconv"

	"github.com/stint-go/stint/internal/api"
)

// answer writes a decision with status 200 or 429. A denial has a Retry-After header in whole
// seconds, rounded up and at least 1, unless the take can never be allowed.
func answer(w http.ResponseWriter, d *api.Decision, body any) {
	if d.OK {
		reply(w, http.StatusOK, body)
		return
	}
	if d.RetryAfter >= 0 {
		wait := int64(math.Ceil(d.RetryAfter))
		w.Header().Set("Retry-After", strconv.FormatInt(max(wait, 1), 10))
	}
	reply(w, http.StatusTooManyRequests, body)
}
