package api

import (
	"encoding/base64"
	"os"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/security"
)

// tokenRefresh is how long a token is used before its file is read again.
const tokenRefresh = time.Second

// A Token is a client's bearer token, or its user name and password. It is safe for concurrent use.
type Token struct {
	file    string // empty for a fixed token
	current atomic.Pointer[tokenVersion]
}

type tokenVersion struct {
	header string
	read   time.Time
}

// NewToken returns the first token in text; see [security.ParseTokens].
func NewToken(text string) (*Token, error) {
	t := new(Token)
	return t, t.update(security.ParseTokens(text))
}

// TokenFromFile returns the first token in a file. It follows changes to the file, and keeps
// the last token while the file is invalid.
func TokenFromFile(name string) (*Token, error) {
	t := new(Token)
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		t.file = name
	}
	return t, t.update(security.ReadTokens(name))
}

// BasicToken returns credentials for HTTP basic authentication.
func BasicToken(user, password string) *Token {
	t := new(Token)
	t.current.Store(&tokenVersion{header: "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))})
	return t
}

func (t *Token) update(tokens []string, err error) error {
	if err == nil {
		t.current.Store(&tokenVersion{"Bearer " + tokens[0], time.Now()})
	}
	return err
}

// Header returns the value of the Authorization header, or "" if t is nil.
func (t *Token) Header() string {
	if t == nil {
		return ""
	}
	v := t.current.Load()
	if t.file != "" && time.Since(v.read) >= tokenRefresh {
		// Concurrent callers all read the file: after an idle period, v may long be revoked.
		if t.update(security.ReadTokens(t.file)) != nil {
			t.current.CompareAndSwap(v, &tokenVersion{v.header, time.Now()})
		}
	}
	return t.current.Load().header
}
