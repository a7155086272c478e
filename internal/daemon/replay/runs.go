package replay

import (
	"bufio"
	"io"
	"time"
)

const (
	minRunLines = 100 // fewer early lines are slow requests, not the start of another log
	maxRuns     = 256
)

// A runFinder finds the runs of a log: the parts that are in order of time, as when the logs of
// several servers are concatenated.
type runFinder struct {
	starts []position
	latest int64    // the latest time in the current run
	behind int      // consecutive lines that are earlier than latest
	since  position // of the first of them
}

func (f *runFinder) add(at int64, start position) {
	if at >= f.latest-int64(time.Second) {
		f.latest, f.behind = max(f.latest, at), 0
		return
	}
	if f.behind++; f.behind == 1 {
		f.since = start
	}
	if f.behind == minRunLines && len(f.starts) <= maxRuns {
		f.starts = append(f.starts, f.since)
		f.latest, f.behind = at, 0
	}
}

// splitRuns returns a new source for each run of the given ones, which have been read to their
// end. It returns nil if that would change nothing, or if a log cannot be read again.
func splitRuns(sources []*source) (runs []*source) {
	for _, s := range sources {
		if s.file == nil || len(s.runs.starts) > maxRuns {
			return nil
		}
		for i, start := range s.runs.starts {
			end := s.offset
			if i+1 < len(s.runs.starts) {
				end = s.runs.starts[i+1].offset
			}
			in := bufio.NewReaderSize(io.NewSectionReader(s.file, start.offset, end-start.offset), readBuffer)
			runs = append(runs, &source{name: s.name, in: in, position: start})
		}
	}
	if len(runs) == len(sources) {
		return nil
	}
	return runs
}
