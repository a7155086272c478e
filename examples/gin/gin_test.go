package gin

import (
	"testing"

	"github.com/stint-go/stint/examples/internal/try"
)

func TestRouter(t *testing.T) {
	h, err := Router(try.Node(t), try.Valid)
	if err != nil {
		t.Fatal(err)
	}
	try.Items(t, try.Handler(h), "/items/")
	try.Logins(t, try.Handler(h))
}
