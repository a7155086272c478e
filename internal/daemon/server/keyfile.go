package server

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/stint-go/stint/internal/security"
)

const (
	keyBytes  = 32
	seedBytes = 16

	maxFileKeys    = 16       // the most that a node accepts
	maxKeyFileSize = 64 << 10 // enough for that many keys and long comments
)

// A KeyFile holds the contents of --key-file: lines "key HEX", the first of which encrypts,
// and one line "seed HEX". Empty lines are ignored, and # starts a comment.
type KeyFile struct {
	Keys [][]byte
	Seed []byte

	keyLines []int // line of each key
	seedLine int
}

// GenerateKeyFile returns the text of a key file with a random key and seed.
func GenerateKeyFile() string {
	secret := make([]byte, keyBytes+seedBytes)
	rand.Read(secret) // never fails
	return fmt.Sprintf("# Stint key file. Keep it secret, and use the same file on every node.\nkey %x\nseed %x\n",
		secret[:keyBytes], secret[keyBytes:])
}

// ReadKeyFile reads and validates a key file. Its errors never quote a secret.
func ReadKeyFile(name string) (*KeyFile, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("%w: create a key file with stint keygen", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFileSize+1))
	if err != nil {
		return nil, fmt.Errorf("%w: create a key file with stint keygen", err)
	}
	if len(text) > maxKeyFileSize {
		return nil, fmt.Errorf("%s: over %d bytes: use a file created by stint keygen", name, maxKeyFileSize)
	}
	keys, err := parseKeyFile(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return keys, nil
}

// parseKeyFile reports every invalid line by number only, because its contents are secret.
func parseKeyFile(text string) (*KeyFile, error) {
	f := &KeyFile{}
	var errs []error
	number := 0
	for line := range strings.Lines(security.PlainText(text)) {
		number++
		line, _, _ = strings.Cut(line, "#")
		if err := f.parseLine(number, strings.Fields(line)); err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", number, err))
		}
	}
	if len(errs) == 0 && f.Seed == nil && len(f.Keys) == 0 {
		errs = append(errs, errors.New("no key and no seed: create a key file with stint keygen"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *KeyFile) parseLine(number int, fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	if len(fields) != 2 {
		return errors.New("expected key HEX or seed HEX")
	}
	secret, err := hex.DecodeString(fields[1])
	switch fields[0] {
	case "key":
		if err != nil || len(secret) != keyBytes {
			return fmt.Errorf("key must be %d hexadecimal digits", 2*keyBytes)
		}
		return f.addKey(number, secret)
	case "seed":
		if err != nil || len(secret) != seedBytes {
			return fmt.Errorf("seed must be %d hexadecimal digits", 2*seedBytes)
		}
		if f.Seed != nil {
			return fmt.Errorf("seed is already set on line %d: keep only one", f.seedLine)
		}
		f.Seed, f.seedLine = secret, number
	default:
		return errors.New("unknown keyword: expected key HEX or seed HEX")
	}
	return nil
}

func (f *KeyFile) addKey(number int, key []byte) error {
	for i, k := range f.Keys {
		if bytes.Equal(k, key) {
			return fmt.Errorf("duplicate of the key on line %d: remove it", f.keyLines[i])
		}
	}
	if len(f.Keys) == maxFileKeys {
		return fmt.Errorf("more than %d keys: remove old ones", maxFileKeys)
	}
	f.Keys, f.keyLines = append(f.Keys, key), append(f.keyLines, number)
	return nil
}
