package recipes

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/gin-gonic/gin"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/httplimit"
)

// A loginFunc reports whether a password is right. If it reports false, it has responded.
type loginFunc func(w http.ResponseWriter, r *http.Request, email, password string) bool

// newLogin returns a function that checks passwords against db, and locks out whoever guesses them.
func newLogin(node *stint.Node, proxies httplimit.AddressOptions, db *sql.DB) (loginFunc, error) {
	passwords, err := authlimit.NewPasswords(node, authlimit.Options{CaseSensitive: true, RememberFor: 30 * 24 * time.Hour})
	if err != nil {
		return nil, err
	}
	address, err := httplimit.ClientAddress(proxies)
	if err != nil {
		return nil, err
	}
	// login reports whether the password is right. If it reports false, it has responded.
	login := func(w http.ResponseWriter, r *http.Request, email, password string) bool {
		email = normalize(email)
		attempt := authlimit.Attempt{Address: address(r).String(), Name: email, Secret: password}
		err := passwords.Check(r.Context(), attempt, func(ctx context.Context) (bool, error) {
			return passwordMatches(ctx, db, email, password)
		})
		switch denied, isDenied := errors.AsType[*authlimit.DeniedError](err); {
		case isDenied:
			denied.ServeHTTP(w, r) // 429, Retry-After and JSON
		case errors.Is(err, authlimit.ErrWrong):
			http.Error(w, "wrong e-mail address or password", http.StatusUnauthorized)
		case err != nil:
			log.Printf("password check failed: %q", err)
			http.Error(w, "try again in a moment", http.StatusServiceUnavailable)
		}
		return err == nil
	}
	return login, nil
}

func normalize(email string) string { return strings.ToLower(strings.TrimSpace(email)) }

// sharedAttempt returns the attempt of a caller at a service that has one password.
func sharedAttempt(address func(*http.Request) netip.Addr, r *http.Request, password string) authlimit.Attempt {
	client := address(r).String()
	attempt := authlimit.Attempt{Address: client, Name: client, Secret: password}
	return attempt
}

// unlockAfterReset ends the lockout of a user whose reset token was valid.
func unlockAfterReset(passwords *authlimit.Guard, address func(*http.Request) netip.Addr, r *http.Request, email string) {
	attempt := authlimit.Attempt{Address: address(r).String(), Name: normalize(email)}
	if err := passwords.Unlock(r.Context(), attempt); err != nil {
		log.Printf("unlock failed: %q", err) // the new password is stored, so go on
	}
}

func passwordMatches(ctx context.Context, db *sql.DB, email, password string) (bool, error) {
	var hash []byte
	err := db.QueryRowContext(ctx, "SELECT hash FROM users WHERE email = $1", email).Scan(&hash)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil // an unknown name is a guess, not an error
	}
	if err != nil {
		return false, err
	}
	return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil, nil // and so is a mismatch
}

// addGinLogin adds a route for a login form.
func addGinLogin(router *gin.Engine, login loginFunc) {
	router.POST("/login", func(c *gin.Context) {
		if !login(c.Writer, c.Request, c.PostForm("email"), c.PostForm("password")) {
			c.Abort()
			return
		}
		c.Status(http.StatusOK) // with your session cookie
	})
}

// requireBasicAuth passes on the requests that have a user's password.
func requireBasicAuth(login loginFunc, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="api"`)
		email, password, _ := r.BasicAuth()
		if login(w, r, email, password) {
			w.Header().Del("WWW-Authenticate")
			next.ServeHTTP(w, r)
		}
	})
}

// checkCode returns nil if a user's one-time code is right. codes is from [authlimit.NewCodes].
func checkCode(ctx context.Context, codes *authlimit.Guard, userID, code string, codeMatches func(ctx context.Context, userID, code string) (bool, error)) error {
	err := codes.Check(ctx, authlimit.Attempt{Name: userID, Secret: code}, func(ctx context.Context) (bool, error) {
		return codeMatches(ctx, userID, code)
	})
	return err
}

// grpcAddress returns the client of a gRPC call. address is from [httplimit.ClientAddress].
func grpcAddress(ctx context.Context, address func(*http.Request) netip.Addr) string {
	r := &http.Request{Header: http.Header{"X-Forwarded-For": metadata.ValueFromIncomingContext(ctx, "x-forwarded-for")}}
	if p, ok := peer.FromContext(ctx); ok {
		r.RemoteAddr = p.Addr.String()
	}
	return address(r).String()
}
