package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/stint-go/stint/internal/filewatch"
)

// keyReload reloads a key file when it changes and on SIGHUP. The active keys change only if
// the whole file is valid.
type keyReload struct {
	file  string
	asked chan os.Signal
	keys  [][]byte // in force
	seed  []byte   // of the whole life of the process
}

// newKeyReload begins to catch SIGHUP, before the file is read for the first time: a signal
// that comes early is not lost, and does not end the process.
func newKeyReload(file string) *keyReload {
	k := &keyReload{file: file, asked: make(chan os.Signal, 1)}
	signal.Notify(k.asked, syscall.SIGHUP)
	return k
}

func (k *keyReload) stop() { signal.Stop(k.asked) }

// watch signals changes to the file until stop is called. Call it before the file is first
// read, so that no change is missed. Pipes are not watched, because reading consumes them.
func (k *keyReload) watch(log *slog.Logger) (changes <-chan struct{}, stop func()) {
	last := k.contents()
	if last == nil {
		return nil, func() {}
	}
	changed := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		filewatch.Run(ctx, k.file, log, func() bool { return !bytes.Equal(k.contents(), last) }, func() {
			last = k.contents()
			select {
			case changed <- struct{}{}:
			default:
			}
		})
	})
	return changed, func() { cancel(); running.Wait() }
}

// contents returns nil if the file cannot be reloaded. [keyReload.read] reports the reason.
func (k *keyReload) contents() []byte {
	if info, err := os.Stat(k.file); err != nil || !info.Mode().IsRegular() || info.Size() > maxKeyFileSize {
		return nil
	}
	data, _ := os.ReadFile(k.file)
	return data
}

// reload puts the keys of the file in force, and logs what became of it.
func (k *keyReload) reload(set func(keys [][]byte) error, log *slog.Logger) {
	keys, err := k.read()
	if err == nil && !slices.EqualFunc(keys, k.keys, bytes.Equal) {
		err = set(keys)
	}
	if err != nil {
		log.Error("key file reload failed: keeping previous keys", "err", err)
		return
	}
	log.Info("key file reloaded", "file", k.file, "keys", len(keys),
		"changed", !slices.EqualFunc(keys, k.keys, bytes.Equal), "seals", sameOrNew(keys, k.keys))
	if len(keys) > 0 && !slices.ContainsFunc(keys, k.has) {
		log.Warn("all cluster keys replaced: peers cannot connect until they have a new key")
	}
	k.keys = keys
}

// sameOrNew says which key seals now, without telling anything of it.
func sameOrNew(keys, before [][]byte) string {
	switch {
	case len(keys) == 0:
		return "none"
	case bytes.Equal(keys[0], before[0]):
		return "same primary key"
	}
	return "new primary key"
}

func (k *keyReload) has(key []byte) bool {
	return slices.ContainsFunc(k.keys, func(have []byte) bool { return bytes.Equal(have, key) })
}

// read returns the keys that the file has now, if they can follow those in force.
func (k *keyReload) read() ([][]byte, error) {
	if info, err := os.Stat(k.file); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file and cannot be reloaded: restart with a regular --key-file", k.file)
	}
	f, err := readKeyFile(k.file)
	if err != nil {
		return nil, err
	}
	fault := func(line int, text string) error {
		if line > 0 {
			return fmt.Errorf("%s: line %d: %s", k.file, line, text)
		}
		return fmt.Errorf("%s: %s", k.file, text)
	}
	var errs []error
	if !bytes.Equal(f.seed, k.seed) {
		errs = append(errs, fault(f.seedAt, "the seed cannot change: restore the seed that this node started with"))
	}
	switch {
	case len(k.keys) == 0 && len(f.keys) > 0:
		errs = append(errs, fault(f.at[0], "cannot enable encryption on reload: stop and restart all nodes, because encrypted and plaintext nodes cannot connect"))
	case len(k.keys) > 0 && len(f.keys) == 0:
		errs = append(errs, fault(0, "cannot disable encryption on reload: keep a key, or stop and restart all nodes"))
	}
	return f.keys, errors.Join(errs...)
}
