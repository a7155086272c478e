package stint

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
)

func TestResetBetweenDenialAndBanSparesTheKey(t *testing.T) {
	n, err := Open(Config{MaxKeys: 1000})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(t.Context())

	l := n.Limiter(PerHour(1).WithBan(time.Hour))
	l.Allow("ann")
	denial := l.Peek("ann")
	if _, err := l.Reset(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	l.banIfExceeded(t.Context(), "ann", 1, &denial, new(op.Result))
	if denial.Banned {
		t.Error("a key without usage was banned")
	}
}
