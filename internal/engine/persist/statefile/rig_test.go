package statefile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

const seed = 0x1122334455667788

var errStop = errors.New("stop")

// recorder is a Visitor that keeps a copy of every item. It fails at item number stop, counted from 1.
type recorder struct {
	items []any
	stop  int
}

func (v *recorder) add(item any) error {
	if v.items = append(v.items, item); len(v.items) == v.stop {
		return errStop
	}
	return nil
}

func (v *recorder) Header(h Header) error      { return v.add(h) }
func (v *recorder) Limit(l Limit) error        { return v.add(l) }
func (v *recorder) Register(r *Register) error { return v.add(*r) }
func (v *recorder) Part(p *Part) error {
	c := *p
	if c.Vector = slices.Clone(p.Vector); len(c.Vector) == 0 {
		c.Vector = nil
	}
	return v.add(c)
}
func (v *recorder) Row(r *Row) error {
	c := *r
	if c.Log = slices.Clone(r.Log); len(c.Log) == 0 {
		c.Log = nil
	}
	return v.add(c)
}

// writeItems returns a function that writes all items except the first, which is the header.
func writeItems(items []any) func(*Writer) error {
	return func(w *Writer) error {
		for _, item := range items[1:] {
			switch item := item.(type) {
			case Limit:
				w.Limit(item)
			case Row:
				w.Row(&item)
			case Register:
				w.Register(&item)
			case Part:
				w.Part(&item)
			default:
				return fmt.Errorf("item %T", item)
			}
		}
		return w.Err()
	}
}

// encode returns a file that contains items.
func encode(t testing.TB, items []any) []byte {
	t.Helper()
	var data bytes.Buffer
	w := newWriter(&data, items[0].(Header))
	if err := writeItems(items)(w); err != nil {
		t.Fatal(err)
	}
	if err := w.finish(); err != nil {
		t.Fatal(err)
	}
	return data.Bytes()
}

// decode reads a file in memory.
func decode(data []byte, v Visitor) error {
	return read(bytes.NewReader(data), int64(len(data)), seed, v)
}

// withChecksum returns data followed by its checksum.
func withChecksum(data []byte) []byte {
	sum := sha256.Sum256(data)
	return append(bytes.Clone(data), sum[:]...)
}

// sample returns items of every kind.
func sample() []any {
	return []any{
		Header{seed, 1_700_000_000_000_000_000},
		Limit{ID: 1, Name: "api", Text: "100/min"},
		Part{0, 32, []Number{{Origin: 1 << 63, Number: 700, Doubtful: false, Silent: 12}, {Origin: 9, Number: 0, Doubtful: true, Silent: 1<<63 - 1}}},
		Row{Limit: 1, Hash: 1 << 63, At: 30_000_000_000, Rem: 2},
		Row{Limit: 1, Hash: 7, At: -5},
		Register{Kind: 2, Limit: 1, Hash: 9, Version: 3, Writer: 1 << 62, Open: true, Until: 3_600_000_000_000, Label: "mallory"},
		Limit{ID: 2, Name: "day", Text: "1000/day calendar=day zone=Europe/Paris"},
		Row{Limit: 2, Hash: 7, At: 1_699_999_000_000_000_000, Counts: [3]int64{500, 0, -1}},
		Limit{ID: 3, Name: "log", Text: "10/s algorithm=sliding-log"},
		Row{Limit: 3, Hash: 1, Log: []Event{{-900, 2}, {-30, 1}}},
		Part{From: 32, To: 64},
		Row{Limit: 1, Hash: 3, At: 17},
		Register{Kind: 1, Limit: 1, Hash: 7, Maker: 5, ID: 6, Version: 1, Writer: 5, Open: true, N: 100, Start: -20, Until: 9, Charged: 60, Life: 12},
		Limit{ID: 1, Name: "api", Text: "50/min"},
		Row{Limit: 1, Hash: 4, At: 18},
	}
}

func check(t *testing.T, got, want []any) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d items, want %d", len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("item %d: got %+v, want %+v", i, got[i], want[i])
		}
	}
}

// checkRejected checks that read returns want without calling the visitor.
func checkRejected(t *testing.T, what string, read func(Visitor) error, want error) {
	t.Helper()
	var v recorder
	if err := read(&v); !errors.Is(err, want) {
		t.Errorf("%s: got error %v, want %v", what, err, want)
	}
	if len(v.items) > 0 {
		t.Errorf("%s: got %d items of a file that is refused", what, len(v.items))
	}
}

func path(t *testing.T) string { return filepath.Join(t.TempDir(), "state") }

// socket returns the path of a Unix socket, as an example of an irregular file. It is in the test's
// own directory, so that replacing it by mistake does no harm.
func socket(t *testing.T) string {
	t.Helper()
	path := path(t)
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return path
}

func save(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// onDisk reads the file at path.
func onDisk(path string) func(Visitor) error {
	return func(v Visitor) error { return Read(path, seed, v) }
}

// inMemory reads data.
func inMemory(data []byte) func(Visitor) error {
	return func(v Visitor) error { return decode(data, v) }
}

// fullDisk fails writes after left bytes.
type fullDisk struct {
	io.Writer
	left int
}

func (w *fullDisk) Write(data []byte) (int, error) {
	if w.left -= len(data); w.left < 0 {
		return 0, errStop
	}
	return w.Writer.Write(data)
}
