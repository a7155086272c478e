package httplimit

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/stint-go/stint/internal/backoff"
)

// An errorBody holds the fields with which APIs explain a 429 or 403.
type errorBody struct {
	retryAfterField                 // Discord
	Parameters      retryAfterField // Telegram
	RetryAfterMs    float64         `json:"retry_after_ms"` // Matrix
	Error           struct {
		retryAfterField                           // Dropbox
		Type, Code      string                    // OpenAI
		Errors          []struct{ Reason string } // Google
		Details         oneOrMany[struct {
			RetryDelay string // Google, as are Violations and Metadata
			Violations []struct{ QuotaID string }
			Metadata   struct {
				QuotaLimit string `json:"quota_limit"`
			}
			ErrorCode string `json:"error_code"` // Anthropic
		}]
	}
}

type retryAfterField struct {
	Seconds float64 `json:"retry_after"`
}

// oneOrMany is a JSON list, or a single value in its place.
type oneOrMany[T any] []T

// UnmarshalJSON decodes the fields that data has. Vendors give one name different types, so it
// ignores errors, which leave the other fields intact.
func (list *oneOrMany[T]) UnmarshalJSON(data []byte) error {
	if !bytes.HasPrefix(data, []byte("[")) {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	_ = json.Unmarshal(data, (*[]T)(list))
	return nil
}

// parseErrorBody returns the fields that data has. Google's streaming methods send a list.
func parseErrorBody(data []byte) errorBody {
	var list oneOrMany[errorBody]
	if json.Unmarshal(data, &list) != nil || len(list) == 0 {
		return errorBody{}
	}
	return list[0]
}

// namesRateLimit reports whether b has a reason that makes Google's 403 a rate limit denial.
func (b *errorBody) namesRateLimit() bool {
	return slices.ContainsFunc(b.Error.Errors, func(e struct{ Reason string }) bool {
		return e.Reason == "rateLimitExceeded" || e.Reason == "userRateLimitExceeded"
	})
}

// usedUp reports whether b says that credit, or a daily or monthly cap, is used up.
func (b *errorBody) usedUp() bool {
	usedUp := b.Error.Type == "insufficient_quota" || b.Error.Code == "insufficient_quota"
	for _, detail := range b.Error.Details {
		usedUp = usedUp || detail.ErrorCode == "enforced_spend_limit_reached" || backoff.IsCap(detail.Metadata.QuotaLimit)
		for _, v := range detail.Violations {
			usedUp = usedUp || backoff.IsCap(v.QuotaID)
		}
	}
	return usedUp
}

// wait returns the wait that b states, or zero.
func (b *errorBody) wait() time.Duration {
	seconds := max(b.Seconds, b.Parameters.Seconds, b.Error.Seconds, b.RetryAfterMs/1000, 0)
	wait := scaled(seconds, time.Second)
	for _, detail := range b.Error.Details {
		delay, _ := parseWait(detail.RetryDelay, nil)
		wait = max(wait, delay)
	}
	return wait
}
