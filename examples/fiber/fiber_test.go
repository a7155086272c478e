package fiber

import (
	"net/http"
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/stint-go/stint/examples/internal/try"
)

func TestApp(t *testing.T) {
	app, err := App(try.Node(t), try.Valid)
	if err != nil {
		t.Fatal(err)
	}
	send := func(r *http.Request) (*http.Response, error) { return app.Test(r, fiber.TestConfig{}) }
	try.Items(t, send, "/items/")
	try.Logins(t, send)
}
