package authlimit_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/httplimit"
)

// passwordMatches stands in for your database and password hash. It returns false and no error for a
// wrong password or an unknown name.
func passwordMatches(_ context.Context, email, password string) (bool, error) {
	return email == "ann@example.com" && password == "right", nil
}

// Five wrong passwords lock an address out of an account. Its owner can still log in from elsewhere.
func ExampleNewPasswords() {
	node, err := stint.Start(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop()

	passwords, err := authlimit.NewPasswords(node, authlimit.Options{RememberFor: 30 * 24 * time.Hour})
	if err != nil {
		log.Fatal(err)
	}
	login := func(address, email, password string) error {
		attempt := authlimit.Attempt{Address: address, Name: email, Secret: password}
		return passwords.Check(context.Background(), attempt, func(ctx context.Context) (bool, error) {
			return passwordMatches(ctx, email, password)
		})
	}

	for i := range 5 {
		login("203.0.113.7", "ann@example.com", fmt.Sprint("wrong", i))
	}
	fmt.Println(login("203.0.113.7", "ann@example.com", "right"))
	fmt.Println(login("198.51.100.1", "ann@example.com", "right"))
	// Output:
	// Too many attempts. Try again in 12 min.
	// <nil>
}

// This handler responds to each result of Check.
func ExampleGuard_Check() {
	node, err := stint.Start(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop()

	passwords, err := authlimit.NewPasswords(node, authlimit.Options{})
	if err != nil {
		log.Fatal(err)
	}
	address, err := httplimit.ClientAddress(httplimit.AddressOptions{
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, // your load balancer's networks
	})
	if err != nil {
		log.Fatal(err)
	}
	login := func(w http.ResponseWriter, r *http.Request) {
		email, password, _ := r.BasicAuth()
		attempt := authlimit.Attempt{Address: address(r).String(), Name: email, Secret: password}
		err := passwords.Check(r.Context(), attempt, func(ctx context.Context) (bool, error) {
			return passwordMatches(ctx, email, password)
		})
		switch denied, isDenied := errors.AsType[*authlimit.DeniedError](err); {
		case isDenied:
			denied.ServeHTTP(w, r) // 429, Retry-After and JSON
		case errors.Is(err, authlimit.ErrWrong):
			http.Error(w, "wrong e-mail address or password", http.StatusUnauthorized)
		case err != nil:
			http.Error(w, "try again in a moment", http.StatusServiceUnavailable)
		default:
			fmt.Fprintln(w, "welcome") // start the session here, never inside Check
		}
	}

	for _, password := range []string{"right", "a", "b", "c", "d", "e", "f"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/login", nil)
		r.SetBasicAuth("ann@example.com", password)
		login(w, r)
		fmt.Print(w.Code, " ")
	}
	// Output: 200 401 401 401 401 401 429
}

// An address may try 20 different wrong API keys in a minute.
func ExampleNewKeys() {
	node, err := stint.Start(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop()

	keys, err := authlimit.NewKeys(node, authlimit.Options{})
	if err != nil {
		log.Fatal(err)
	}
	customers := map[string]string{"a-long-random-token": "acme"} // stands in for your database

	for i := range 21 {
		attempt := authlimit.Attempt{Address: "203.0.113.7", Secret: fmt.Sprint("wrong", i)}
		err := keys.Check(context.Background(), attempt, func(context.Context) (bool, error) {
			_, found := customers[attempt.Secret]
			return found, nil
		})
		if denied, ok := errors.AsType[*authlimit.DeniedError](err); ok {
			fmt.Println("denied by", denied.Limit, "after", i, "guesses")
		}
	}
	// Output: denied by wrong-keys after 20 guesses
}

// Codes are counted by name alone. After five wrong ones, the right code is denied too.
func ExampleNewCodes() {
	node, err := stint.Start(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop()

	codes, err := authlimit.NewCodes(node, authlimit.Options{})
	if err != nil {
		log.Fatal(err)
	}
	submit := func(userID, code string) error {
		return codes.Check(context.Background(), authlimit.Attempt{Name: userID, Secret: code}, func(context.Context) (bool, error) {
			return code == "492817", nil // stands in for your own check
		})
	}

	for range 5 {
		submit("ann", "000000")
	}
	fmt.Println(submit("ann", "492817"))
	// Output: Too many attempts. Try again in 12 min.
}
