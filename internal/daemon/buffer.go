package daemon

import (
	"bytes"
	"sync"
)

// maxPooled keeps occasional large bodies from staying in memory.
const maxPooled = 16 << 10

var buffers = sync.Pool{New: func() any { return bytes.NewBuffer(make([]byte, 0, 2<<10)) }}

// getBuffer returns an empty buffer for a body. Nothing may refer to its bytes after putBuffer.
func getBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

func putBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooled {
		b.Reset()
		buffers.Put(b)
	}
}
