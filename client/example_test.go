package client_test

import (
	"context"
	"fmt"
	"net/http/httptest"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
)

// This example uses a sidecar daemon, and falls back to an embedded node while the daemon is
// unavailable.
func Example() {
	fallback, err := stint.Open(stint.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer fallback.Close(context.Background())
	daemon := httptest.NewServer(nil)
	daemon.Close() // simulate an outage
	limits, err := client.New(client.Config{URL: daemon.URL, Failure: client.FailLocal, Local: fallback})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer limits.Close()
	for range 3 {
		d, err := limits.Take(context.Background(), "ann", stint.PerHour(2).WithName("api"), 1)
		fmt.Println(d.OK, d.Remaining, d.Source, err)
	}
	// Output:
	// true 1 fallback <nil>
	// true 0 fallback <nil>
	// false 0 fallback <nil>
}
