package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	sortBytes     = 32 << 20 // for the entries that wait to be sorted
	progressLines = 1 << 14
	// leadTime is how long before its first lines a log joins the merge. Later lines can be of
	// slow requests that began earlier.
	leadTime = int64(5 * time.Minute)
)

// A merger yields the entries of several logs in order of time. Only the logs of the current period
// share sortBytes, because a load balancer writes hundreds of files a day.
//
// sortBytes holds about 75,000 short lines. A pipe or a gzip file cannot be read twice, so it is sorted only
// within that distance, and [Run] refuses it if it is far out of order. Logs that are concatenated in one
// uncompressed file are merged like separate files.
type merger struct {
	parser
	active   []*source
	waiting  []*source // by their first entries
	progress func(lines int64)

	lines, unreadable int64
	firstUnreadable   string
	notForwarded      int64 // see errNotForwarded
}

// start reads the first entries of each source.
func (m *merger) start(ctx context.Context, sources []*source) error {
	for i, s := range sources {
		s.index = i
		if err := m.fill(ctx, s, sortBytes/len(sources)); err != nil {
			return err
		}
		if !s.ended() {
			m.waiting = append(m.waiting, s)
		}
	}
	slices.SortFunc(m.waiting, compareSources)
	return nil
}

// compareSources orders sources that have pending entries.
func compareSources(a, b *source) int {
	return cmp.Or(cmp.Compare(a.pending.first().at, b.pending.first().at), a.index-b.index)
}

// earliest returns the source of the earliest entry, or nil at the end.
func (m *merger) earliest(ctx context.Context) (*source, error) {
	for {
		for _, s := range m.active {
			if err := m.fill(ctx, s, sortBytes/len(m.active)); err != nil {
				return nil, err
			}
		}
		m.active = slices.DeleteFunc(m.active, (*source).ended)
		var first *source
		switch {
		case len(m.active) > 0:
			first = slices.MinFunc(m.active, compareSources)
		case len(m.waiting) > 0:
			first = m.waiting[0]
		default:
			return nil, nil
		}
		due := 0
		for due < len(m.waiting) && m.waiting[due].pending.first().at <= first.pending.first().at+leadTime {
			due++
		}
		if due == 0 {
			return first, nil
		}
		m.active, m.waiting = append(m.active, m.waiting[:due]...), m.waiting[due:]
	}
}

// next returns the earliest entry, or nil at the end.
func (m *merger) next(ctx context.Context) (*entry, error) {
	earliest, err := m.earliest(ctx)
	if earliest == nil {
		return nil, err
	}
	first := earliest.pending.pop()
	earliest.size -= first.size
	if e := first.entry; e.traits&withPort != 0 && earliest.highPorts <= 0 {
		e.forwarded = ""
		e.traits = e.traits&^withPort | asBackend
	}
	return first.entry, nil
}

// fill reads from s until its pending entries reach capacity, in bytes.
func (m *merger) fill(ctx context.Context, s *source, capacity int) error {
	for start := s.position; s.in != nil && s.size < capacity; {
		if !s.joining() {
			start = s.position
		}
		raw, tooLong, err := s.readLine()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fmt.Errorf("reading %s, line %d: %w", s.name, s.line, err)
		}
		line, wrappers := s.unwrap(raw)
		if line == "" && !tooLong {
			continue
		}
		if m.lines++; m.lines%progressLines == 0 && m.progress != nil {
			m.progress(m.lines)
		}

		var e *entry
		if err = errTooLong; !tooLong {
			e, err = m.parse(line)
		}
		if errors.Is(err, errNotForwarded) {
			m.notForwarded++
			continue
		}
		if err != nil {
			if m.unreadable++; m.unreadable == 1 {
				m.firstUnreadable = fmt.Sprintf("%s:%d: %v", s.name, s.line, err)
			}
			continue
		}

		e.line, e.wrappers = s.line, wrappers
		s.runs.add(e.at, start)
		if e.traits&withPort != 0 {
			s.highPorts += int64(cmp.Compare(lastPort(e.forwarded), minClientPort))
		}
		size := max(len(raw), len(line)) + entryBytes + headerBytes*cap(e.headers)
		s.size += size
		s.pending.push(pendingEntry{e.at, size, e})
	}
	return nil
}

// The approximate memory of a pending entry and of a header, besides their text.
const entryBytes, headerBytes = 256, 32
