package statefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"strings"
	"testing"
)

// A file truncated at any byte gives ErrTorn, and the visitor is not called.
func TestTruncated(t *testing.T) {
	data, path := encode(t, sample()), path(t)
	for n := range data {
		save(t, path, data[:n])
		checkRejected(t, "cut", onDisk(path), ErrTorn)
	}
}

// A file truncated at a chunk boundary is rejected, even with a valid checksum.
func TestTruncatedBetweenChunks(t *testing.T) {
	items := []any{Header{Seed: seed}, Limit{}}
	for i := range 20_000 {
		items = append(items, Row{Hash: uint64(i), At: int64(i)})
	}
	data, cuts := encode(t, items), 0
	for at := len(magic) + 17; at < len(data)-36; at += 4 + int(binary.LittleEndian.Uint32(data[at:])) {
		checkRejected(t, "cut", inMemory(data[:at]), ErrTorn)
		checkRejected(t, "sealed anew", inMemory(withChecksum(data[:at])), ErrTorn)
		cuts++
	}
	if cuts < 3 {
		t.Fatalf("got %d chunks, want several", cuts)
	}
}

// Every flipped bit is detected.
func TestFlippedBits(t *testing.T) {
	data := encode(t, sample())
	for i := range data {
		want := ErrTorn
		if i < len(magic) {
			want = ErrForeign
		}
		for bit := range 8 {
			data[i] ^= 1 << bit
			checkRejected(t, "flip", inMemory(data), want)
			data[i] ^= 1 << bit
		}
	}
	if err := decode(data, &recorder{}); err != nil {
		t.Fatalf("as it was: %v", err)
	}
}

func TestInvalidFilesAreRejected(t *testing.T) {
	good := encode(t, sample())
	body := good[:len(good)-32]
	at := func(i int, b byte) []byte {
		c := bytes.Clone(body)
		c[i] = b
		return c
	}
	other := sample()
	other[0] = Header{Seed: seed + 1}
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"empty":                       {nil, ErrTorn},
		"another program's":           {[]byte("package stint\n"), ErrForeign},
		"a letter":                    {[]byte("s"), ErrForeign},
		"zeros":                       {make([]byte, 500), ErrForeign},
		"long, of another program":    {bytes.Repeat([]byte("stint"), 50_000), ErrForeign},
		"magic alone":                 {[]byte(magic), ErrTorn},
		"magic and sum alone":         {withChecksum([]byte(magic)), ErrTorn},
		"half zeros":                  {append(bytes.Clone(good[:len(good)/2]), make([]byte, len(good)/2)...), ErrTorn},
		"a tail":                      {append(bytes.Clone(good), 0), ErrTorn},
		"twice":                       {append(bytes.Clone(good), good...), ErrTorn},
		"sent as text":                {bytes.ReplaceAll(good, []byte("\r\n"), []byte("\n")), ErrForeign},
		"format 0":                    {withChecksum(at(len(magic), 0)), ErrVersion},
		"newer format":                {withChecksum(at(len(magic), format+1)), ErrVersion},
		"newer format, torn":          {at(len(magic), format+1), ErrTorn},
		"other seed":                  {encode(t, other), ErrSeed},
		"other seed, torn":            {encode(t, other)[:100], ErrTorn},
		"no end, right sum":           {withChecksum(body[:len(body)-4]), ErrTorn},
		"trailing data":               {withChecksum(append(bytes.Clone(body), 0)), ErrTorn},
		"chunk of 4 GB":               {withChecksum(append(bytes.Clone(body[:len(body)-4]), 255, 255, 255, 255)), ErrTorn},
		"chunk longer than the file":  {withChecksum(append(bytes.Clone(body[:len(body)-4]), 255, 255, 0, 0)), ErrTorn},
		"vector longer than its file": {chunks([]byte{itemPart, 0, 1, 255, 255, 255, 255, 15}), ErrTorn},
		"vector of 2^60 numbers":      {chunks([]byte{itemPart, 0, 1, 128, 128, 128, 128, 128, 128, 128, 128, 16}), ErrTorn},
		"vector cut short":            {chunks([]byte{itemPart, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 7}), ErrTorn},
		"part of nothing":             {chunks([]byte{itemPart, 3, 3, 0}), ErrTorn},
		"chunk over its length":       {chunks(appendLimit(nil, Limit{Name: strings.Repeat("x", maxChunk)})), ErrTorn},
		"unknown item":                {chunks([]byte{5}), ErrTorn},
		"row without limit":           {chunks([]byte{itemRow, 1, 2, 3, 4, 5, 6, 7, 8}), ErrTorn},
		"log of 2^60 events":          {chunks(limitThen(itemRow|hasLog, 0, 0, 0, 0, 0, 0, 0, 0, 128, 128, 128, 128, 128, 128, 128, 128, 16)), ErrTorn},
		"text of 2^60 bytes":          {chunks([]byte{itemLimit, 0, 0, 0, 0, 0, 0, 0, 0, 128, 128, 128, 128, 128, 128, 128, 128, 16}), ErrTorn},
		"number of 11 bytes":          {chunks(limitThen(itemRow|hasRem, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1)), ErrTorn},
		"limit that is not there":     {chunks(limitThen(itemRow|hasLimit, 0, 0, 0, 0, 0, 0, 0, 0, 1)), ErrTorn},
	} {
		checkRejected(t, name, inMemory(c.data), c.want)
		path := path(t)
		save(t, path, c.data)
		checkRejected(t, name+", on disk", onDisk(path), c.want)
		if err := Read(path, seed, &recorder{}); !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %q, want the path in it", name, err)
		}
	}
}

// chunks returns a file with the given chunks and a valid checksum.
func chunks(of ...[]byte) []byte {
	var data bytes.Buffer
	w := newWriter(&data, Header{Seed: seed})
	for _, c := range of {
		w.buf = append(w.buf[:0], c...)
		w.flush(0)
	}
	w.finish()
	return data.Bytes()
}

// limitThen returns a chunk with one limit, followed by item.
func limitThen(item ...byte) []byte {
	return append(appendLimit(nil, Limit{}), item...)
}

// The helpers of TestInvalidFilesAreRejected build valid files from valid items.
func TestRawChunks(t *testing.T) {
	row := limitThen(itemRow|hasRem|hasLimit, 1, 0, 0, 0, 0, 0, 0, 0, 0, 5)
	part := []byte{itemPart, 3, 5, 1, 9, 0, 0, 0, 0, 0, 0, 0, 7, 5}
	want := []any{Header{Seed: seed}, Limit{}, Row{Hash: 1, Rem: 5}, Part{3, 5, []Number{{Origin: 9, Number: 7, Doubtful: true, Silent: 2}}}}
	var v recorder
	if err := decode(chunks(row, part), &v); err != nil {
		t.Fatal(err)
	}
	check(t, v.items, want)
}

func TestNoFile(t *testing.T) {
	checkRejected(t, "absent", onDisk(path(t)), fs.ErrNotExist)
	checkRejected(t, "folder", onDisk(t.TempDir()), ErrForeign)
	checkRejected(t, "socket", onDisk(socket(t)), ErrForeign)
}

// A visitor's error stops the read immediately.
func TestVisitorStops(t *testing.T) {
	for n := range sample() {
		v := recorder{stop: n + 1}
		if err := decode(encode(t, sample()), &v); !errors.Is(err, errStop) || len(v.items) != n+1 {
			t.Errorf("stop at item %d: got %v after %d", n+1, err, len(v.items))
		}
	}
}

// faulty fails any read that includes the offset bad.
type faulty struct {
	*bytes.Reader
	bad int64
}

func (r faulty) ReadAt(data []byte, at int64) (int, error) {
	if at <= r.bad && r.bad < at+int64(len(data)) {
		return 0, errStop
	}
	return r.Reader.ReadAt(data, at)
}

// An I/O error is not reported as ErrTorn.
func TestDiskFails(t *testing.T) {
	faulty := func(data []byte, bad int64) func(Visitor) error {
		return func(v Visitor) error { return read(faulty{bytes.NewReader(data), bad}, int64(len(data)), seed, v) }
	}
	data := encode(t, sample())
	for bad := range int64(len(data)) {
		checkRejected(t, "faulty", faulty(data, bad), errStop)
	}
	newer := append([]byte(magic), format+1)
	newer = withChecksum(append(newer, make([]byte, 10*chunkSize)...))
	checkRejected(t, "faulty, of another format", faulty(newer, 5*chunkSize), errStop)
}
