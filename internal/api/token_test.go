package api

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestTokenFollowsFile(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "token")
		var token *Token
		for _, step := range []struct{ text, want string }{
			{"# comment\r\none\r\ntwo\r\n", "one"}, {"two", "two"}, {"", "two"}, {"not valid", "two"}, {"three", "three"},
		} {
			err := os.WriteFile(file, []byte(step.text), 0o600)
			if err == nil && token == nil {
				token, err = TokenFromFile(file)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(tokenRefresh)
			if got := token.Header(); got != "Bearer "+step.want {
				t.Errorf("file %q: header is %q, want token %q", step.text, got, step.want)
			}
		}
	})
}
