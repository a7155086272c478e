package rules

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// Options are what Open can be told beyond a file.
type Options struct {
	// Reserved names of limits are the program's own: a file that has one is not taken.
	Reserved []string
	// Logger hears of every reload. Default: nothing is logged.
	Logger *slog.Logger
}

// Live is the rules of a file that are in force at a node, and follow the file. A reload takes
// all of the file or nothing: of a file with a fault the rules stay as they were. What is used
// of a limit stays used as long as its name does, whatever becomes of its rate. Live is safe
// for concurrent use.
type Live struct {
	node *stint.Node
	path string
	opts Options
	log  *slog.Logger

	current atomic.Pointer[inForce]
	stats   atomic.Pointer[Stats] // written with mu held

	mu    sync.Mutex                // of one reload
	bound map[string]*stint.Limiter // by the names of limits, those of earlier files too
	text  []byte                    // in force
	seen  string                    // what was looked at last: a digest of the text, or why there is none
}

// inForce is a Set with the limiters of its limits.
type inForce struct {
	set      *Set
	limiters []*stint.Limiter
}

// Stats count the reloads of a Live.
type Stats struct {
	Reloads   int64     // files taken after the first, changed or not
	Failed    int64     // files not taken
	Changed   time.Time // when what is in force came in force
	LastError string    // of the last reload; empty if it took the file
}

// Open reads a file and puts its limits in force at a node. The error is that of reading it, or
// Faults.
func Open(node *stint.Node, path string, opts *Options) (*Live, error) {
	l := &Live{node: node, path: path, log: slog.New(slog.DiscardHandler), bound: map[string]*stint.Limiter{}}
	if opts != nil {
		l.opts = *opts
	}
	if l.opts.Logger != nil {
		l.log = l.opts.Logger
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Store(&Stats{})
	_, err := l.loadLocked()
	return l, err
}

// Path is the file's.
func (l *Live) Path() string { return l.path }

// Set is what is in force now.
func (l *Live) Set() *Set { return l.current.Load().set }

// Stats says how reloads went.
func (l *Live) Stats() Stats { return *l.stats.Load() }

// Decide says what the rules in force say about a request: see Set.Decide. The asks are for
// the node of this Live.
func (l *Live) Decide(r *http.Request, who Caller) Verdict {
	now := l.current.Load()
	return now.set.decide(r, who, now.limiters)
}

// Reload reads the file again, and reports whether it differs from what was in force. If it
// has a fault the rules stay as they were, and the error says what to mend.
func (l *Live) Reload() (changed bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed, err = l.loadLocked()
	s := *l.stats.Load()
	if err != nil {
		s.Failed++
		s.LastError = err.Error()
		l.log.Error("rules reload failed: keeping previous rules", "file", l.path, "err", err)
	} else {
		s.Reloads++
		s.LastError = ""
		limits, tiers, routes := l.Set().Size()
		l.log.Info("rules reloaded", "file", l.path, "changed", changed, "limits", limits, "tiers", tiers, "routes", routes)
	}
	l.stats.Store(&s)
	return changed, err
}

// loadLocked takes the file, if it can be taken and is another than that in force.
func (l *Live) loadLocked() (changed bool, err error) {
	text, err := readBounded(l.path)
	l.seen = seenAs(text, err)
	switch {
	case err != nil:
		return false, fmt.Errorf("rules: %w", err)
	case l.text != nil && bytes.Equal(text, l.text):
		return false, nil
	}
	set, err := Parse(l.path, text)
	if err != nil {
		return false, err
	}
	limiters, err := l.applyLocked(set)
	if err != nil {
		return false, err
	}
	l.text = text
	l.current.Store(&inForce{set, limiters})
	s := *l.stats.Load()
	s.Changed = time.Now()
	l.stats.Store(&s)
	return true, nil
}

// applyLocked puts the limits of a file in force, those that differ from the last file's, one
// by one, so that no take waits for more than one. If one cannot be had, none is in force; if
// that shows only on the way, those before it are put back.
func (l *Live) applyLocked(set *Set) ([]*stint.Limiter, error) {
	before := map[string]stint.Limit{}
	if now := l.current.Load(); now != nil {
		for _, r := range now.set.limits {
			before[r.limit.Name] = r.limit
		}
	}
	var news, olds []stint.Limit
	var places []*rule
	for i := range set.limits {
		r := &set.limits[i]
		old, known := before[r.limit.Name]
		switch {
		case slices.Contains(l.opts.Reserved, r.limit.Name):
			return nil, r.fault(set.file, errors.New("this limit name is reserved by the program or its --limit flag: choose another name"))
		case known && old == r.limit:
			continue
		case known:
			olds = append(olds, old)
		}
		news, places = append(news, r.limit), append(places, r)
	}
	if n, err := l.node.SetLimits(news); err != nil {
		if _, undo := l.node.SetLimits(olds); undo != nil { // they were in force a moment ago
			err = errors.Join(err, undo)
		}
		return nil, places[n].fault(set.file, err)
	}
	limiters := make([]*stint.Limiter, len(set.limits))
	for i, r := range set.limits {
		lim := l.bound[r.limit.Name]
		if lim == nil {
			if lim = l.node.Limiter(r.limit); lim.Err() != nil {
				return nil, r.fault(set.file, lim.Err())
			}
			l.bound[r.limit.Name] = lim
		}
		limiters[i] = lim
	}
	return limiters, nil
}

func (r *rule) fault(file string, err error) error {
	return Faults{{File: file, Line: r.line, Col: r.col, Field: r.field, Text: err.Error()}}
}

// differs reports whether the file is not what was looked at last, taken or not.
func (l *Live) differs() bool {
	text, err := readBounded(l.path)
	l.mu.Lock()
	defer l.mu.Unlock()
	return seenAs(text, err) != l.seen
}

func seenAs(text []byte, err error) string {
	if err != nil {
		return err.Error()
	}
	return digest(string(text))
}
