package chi

import (
	"testing"

	"github.com/stint-go/stint/examples/internal/try"
)

func TestRouter(t *testing.T) {
	h, err := Router(try.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	try.Items(t, try.Handler(h), "/api/items/")
	try.Items(t, try.Handler(h), "/api/orders/")
}
