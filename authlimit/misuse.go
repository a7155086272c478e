package authlimit

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/stint-go/stint/internal/mistake"
)

const (
	sharedAddress = "0.0.0.0" // stands for every text that is not an address
	errorsToWarn  = 10
)

// misuse logs each way in which a program defeats its guard, once. It logs neither an attempt's fields nor
// an error's text, since a mistake can put the password in any of them.
type misuse struct {
	mistakes *mistake.Set // has the logger
	limit    string

	sawBadAddress, sawWrong atomic.Bool
	errors                  atomic.Int64 // before the first wrong secret
}

func (m *misuse) warn(cause, remedy string) {
	m.mistakes.Log().Warn("rate limiting may be misconfigured", "limit", m.limit, "cause", cause, "remedy", remedy)
}

// checkAddress returns the IP address in text. Any other text may be a forged header, so it gets no budget of its own.
func (m *misuse) checkAddress(text string) string {
	text = strings.TrimSpace(text)
	if address, err := netip.ParseAddrPort(text); err == nil {
		return address.Addr().String()
	}
	if address, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return address.String()
	}
	if !m.sawBadAddress.Swap(true) {
		m.warn("Attempt.Address is not an IP address. All such attempts share one budget, so one guesser can lock them all out",
			"Pass one IP address, as from httplimit.ClientAddress, and not an empty text or a whole X-Forwarded-For header.")
	}
	return sharedAddress
}

// checkResult warns if verify seems to return wrong secrets as errors.
func (m *misuse) checkResult(err error) {
	switch {
	case err == nil, m.sawWrong.Load(), errors.Is(err, context.DeadlineExceeded):
	case errors.Is(err, ErrWrong):
		m.sawWrong.Store(true)
	case m.errors.Add(1) == errorsToWarn:
		m.warn("verify keeps returning errors, and has never reported a wrong secret. Errors do not count as guesses",
			"Return false and nil for a wrong secret or an unknown name, such as bcrypt's mismatch or sql.ErrNoRows. If your database is down, ignore this warning.")
	}
}
