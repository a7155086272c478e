package httplimit

import (
	"fmt"

	"github.com/stint-go/stint/internal/mistake"
)

// A takerMethod is an optional method of a taker, and the effect of its absence.
type takerMethod struct{ name, effect string }

var (
	methodTakeAll = takerMethod{"TakeAll", "a request that one limit denies still consumes from the others"}
	methodHold    = takerMethod{"Hold or no Charge", "concurrency limits and outcomes cannot be checked"}
	methodReturn  = takerMethod{"Return", "events that a request does not use are not refunded"}
	methodReset   = takerMethod{"Reset", "an outcome cannot clear its key's usage"}
	methodPeek    = takerMethod{"PeekN", "Retry-After and the delay of a leaky bucket can be too short"}
)

// reportMissing reports that a request has needed a method which the taker lacks.
//
// The mistake is always logged. The node lists it for stint doctor only if the middleware can find the node,
// as it can if the taker has the method Unwrap() stint.Taker.
func (m *limiter) reportMissing(method takerMethod) {
	m.reportMistake(method.name, "", func() mistake.Mistake {
		return mistake.Mistake{
			Cause:  fmt.Sprintf("the middleware's taker, a %T, has no method %s, so %s", m.taker, method.name, method.effect),
			Remedy: "Add the method and forward it to the node or client, or embed the *stint.Node or *client.Client instead of a stint.Taker.",
		}
	})
}
