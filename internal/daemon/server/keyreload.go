package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/stint-go/stint/internal/filewatch"
	"github.com/stint-go/stint/internal/keyfile"
)

// A KeyWatcher detects changes to a key file, which [Run] then reloads. The active keys change
// only if the whole file is valid.
type KeyWatcher struct {
	file string
	keys [][]byte // active
	seed []byte   // fixed for the life of the process

	changed chan struct{} // nil if the file is not watched
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// WatchKeyFile watches file, which may be empty, until [KeyWatcher.Stop] is called. Call it
// before the file is first read, so that no change is missed. Pipes are not watched, because
// reading consumes them.
func WatchKeyFile(file string, log *slog.Logger) *KeyWatcher {
	ctx, cancel := context.WithCancel(context.Background())
	k := &KeyWatcher{file: file, cancel: cancel}
	last := k.contents()
	if last == nil {
		return k
	}
	k.changed = make(chan struct{}, 1)
	k.running.Go(func() {
		filewatch.Run(ctx, k.file, log, func() bool { return !bytes.Equal(k.contents(), last) }, func() {
			last = k.contents()
			select {
			case k.changed <- struct{}{}:
			default:
			}
		})
	})
	return k
}

// Stop ends watching and waits for the watcher's goroutine.
func (k *KeyWatcher) Stop() {
	k.cancel()
	k.running.Wait()
}

// contents returns nil if the file cannot be reloaded. [KeyWatcher.read] reports the reason.
func (k *KeyWatcher) contents() []byte {
	if info, err := os.Stat(k.file); err != nil || !info.Mode().IsRegular() || info.Size() > keyfile.MaxSize {
		return nil
	}
	data, _ := os.ReadFile(k.file)
	return data
}

// reload activates the file's keys and logs the result.
func (k *KeyWatcher) reload(set func(keys [][]byte) error, log *slog.Logger) {
	keys, err := k.read()
	if err == nil && !slices.EqualFunc(keys, k.keys, bytes.Equal) {
		err = set(keys)
	}
	if err != nil {
		log.Error("key file reload failed: keeping previous keys", "err", err)
		return
	}
	log.Info("key file reloaded", "file", k.file, "keys", len(keys),
		"changed", !slices.EqualFunc(keys, k.keys, bytes.Equal), "seals", primaryKeyChange(keys, k.keys))
	if len(keys) > 0 && !slices.ContainsFunc(keys, k.has) {
		log.Warn("all cluster keys replaced: peers cannot connect until they have a new key")
	}
	k.keys = keys
}

// primaryKeyChange describes whether the encrypting key has changed, without revealing it.
func primaryKeyChange(keys, before [][]byte) string {
	switch {
	case len(keys) == 0:
		return "none"
	case bytes.Equal(keys[0], before[0]):
		return "same primary key"
	}
	return "new primary key"
}

func (k *KeyWatcher) has(key []byte) bool {
	return slices.ContainsFunc(k.keys, func(have []byte) bool { return bytes.Equal(have, key) })
}

// read returns the file's keys, or an error if they cannot replace the active ones.
func (k *KeyWatcher) read() ([][]byte, error) {
	if info, err := os.Stat(k.file); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file and cannot be reloaded: restart with a regular --key-file", k.file)
	}
	f, err := keyfile.Read(k.file)
	if err != nil {
		return nil, err
	}
	lineError := func(line int, text string) error {
		if line > 0 {
			return fmt.Errorf("%s: line %d: %s", k.file, line, text)
		}
		return fmt.Errorf("%s: %s", k.file, text)
	}
	var errs []error
	if !bytes.Equal(f.Seed, k.seed) {
		errs = append(errs, lineError(f.SeedLine, "the seed cannot change: restore the seed that this node started with"))
	}
	switch {
	case len(k.keys) == 0 && len(f.Keys) > 0:
		errs = append(errs, lineError(f.KeyLines[0], "cannot enable encryption on reload: stop and restart all nodes, because encrypted and plaintext nodes cannot connect"))
	case len(k.keys) > 0 && len(f.Keys) == 0:
		errs = append(errs, lineError(0, "cannot disable encryption on reload: keep a key, or stop and restart all nodes"))
	}
	return f.Keys, errors.Join(errs...)
}
