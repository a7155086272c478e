package strict

import "sync"

// place locates the reply to one request passed to Decide.
type place struct {
	plan    *plan
	group   int // -1 if no Redis call is needed
	request int // index in the group
	take    mergedTake
}

// frame is the scratch space of Decide. It is reused only after a successful call, because a
// failed call may still be in flight.
type frame struct {
	places []place
	groups []group
}

var frames = sync.Pool{New: func() any { return new(frame) }}

// free resets f and returns it to the pool.
func (f *frame) free() {
	for i := range f.groups {
		g := &f.groups[i]
		clear(g.requests)
		clear(g.keys)
		clear(g.args)
		*g = group{requests: g.requests[:0], replies: g.replies[:0], keys: g.keys, args: g.args, text: g.text}
	}
	clear(f.places)
	f.places, f.groups = f.places[:0], f.groups[:0]
	frames.Put(f)
}

// group returns the index of the key's group, adding one if needed.
func (f *frame) group(key string) int {
	for i := range f.groups {
		if f.groups[i].key == key {
			return i
		}
	}
	if n := len(f.groups); n < cap(f.groups) {
		f.groups = f.groups[:n+1] // reuses the group's buffers
	} else {
		f.groups = append(f.groups, group{})
	}
	last := len(f.groups) - 1
	f.groups[last].key = key
	return last
}
