package strict

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/redis/rueidis"

	"github.com/stint-go/stint/internal/testkit"
)

// These tests put rueidis itself behind a checkedConn. A panic of rueidis ends the test's process.

// A closingConn reports when it is closed.
type closingConn struct {
	net.Conn
	closed func()
}

func (c closingConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// A reading is what rueidis has made of a stream.
type reading struct {
	replies []string // to each command, up to the first that has none
	whole   bool     // it has read the stream to its end
}

// readWithRueidis has a client send some commands to a server, which responds with chunks and disconnects.
// wrap returns the connection that the client uses.
func readWithRueidis(t *testing.T, wrap func(net.Conn) net.Conn, commands int, chunks [][]byte) (r reading) {
	const hello, ping = "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n", "*1\r\n$4\r\nPING\r\n"
	near, far := net.Pipe()
	var running sync.WaitGroup
	running.Add(1) // until the client has closed the connection
	running.Go(func() {
		defer far.Close()
		io.CopyN(io.Discard, far, int64(len(hello)))
		io.WriteString(far, "%1\r\n+proto\r\n:3\r\n")
		io.CopyN(io.Discard, far, int64(commands*len(ping)))
		go io.Copy(io.Discard, far)
		for _, chunk := range chunks {
			far.Write(chunk)
		}
		_, err := io.WriteString(far, ">0\r\n") // only an open connection takes this push
		r.whole = err == nil
	})

	conn := wrap(closingConn{near, sync.OnceFunc(running.Done)})
	c, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: []string{"redis:6379"}, ForceSingleClient: true, AlwaysPipelining: true, PipelineMultiplex: -1,
		DisableCache: true, DisableRetry: true, ClientSetInfo: rueidis.DisableClientSetInfo,
		RingScaleEachConn: 2, ReadBufferEachConn: 64, WriteBufferEachConn: 64,
		DialCtxFn: func(context.Context, string, *net.Dialer, *tls.Config) (net.Conn, error) { return conn, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var pings rueidis.Commands
	for range commands {
		pings = append(pings, c.B().Ping().Build())
	}
	var replies []string
	for _, result := range c.DoMulti(context.Background(), pings...) {
		if result.NonRedisError() != nil {
			break
		}
		replies = append(replies, result.String())
	}
	running.Wait()
	r.replies = replies
	return r
}

func unchecked(conn net.Conn) net.Conn { return conn }
func checked(conn net.Conn) net.Conn   { return &checkedConn{Conn: conn} }

// validValue returns a value of RESP2 or RESP3 that is nested up to depth levels. Its strings look like RESP too.
func validValue(rng *rand.Rand, depth int) string {
	pick := func(options ...string) string { return options[rng.IntN(len(options))] }
	kinds := 2
	if depth > 0 {
		kinds = 5
	}
	switch n := rng.IntN(4); rng.IntN(kinds) {
	case 0:
		return pick("+OK", "+", "+*2", "-ERR $5", ":-12", ",1.5", ",inf", "(12345678901234567890", "#t", "#f", "_", "$-1", "*-1") + "\r\n"
	case 1:
		text := "txt:" + strings.Repeat(pick("\r\n", "+OK\r\n", "*3\r\n", "$9", "\n", "_", strings.Repeat("x", 70)), n)
		return pick("$0\r\n\r\n", fmt.Sprintf("%s%d\r\n%s\r\n", pick("$", "$", "=", "!"), len(text), text))
	case 2:
		return aggregate(rng, pick("*", "~"), n, depth)
	case 3:
		return aggregate(rng, "%", n, depth)
	default:
		return aggregate(rng, "|", n, depth) + validValue(rng, depth-1)
	}
}

// aggregate returns an array, set, push, map or attributes with n elements.
func aggregate(rng *rand.Rand, kind string, n, depth int) string {
	text := fmt.Sprintf("%s%d\r\n", kind, n)
	for i := range n {
		if kind == "%" || kind == "|" {
			text += fmt.Sprintf("+key%d\r\n", i)
		}
		text += validValue(rng, depth-1)
	}
	return text
}

// validStream returns the given number of replies, with pushes among them.
func validStream(rng *rand.Rand, replies int) (text string) {
	for {
		for rng.IntN(4) == 0 {
			if rng.IntN(3) == 0 {
				text += aggregate(rng, "|", 1, 1)
			}
			text += aggregate(rng, ">", rng.IntN(4), 2)
		}
		if replies == 0 {
			return text
		}
		replies--
		text += validValue(rng, 3)
	}
}

// rueidis reads the same replies from a valid stream with and without the check. One more reply closes the connection.
func TestCheckedConnAgreesWithRueidis(t *testing.T) {
	rng := testkit.Rand(t)
	for range testkit.Size(300, 5000, 50_000) {
		commands := rng.IntN(6)
		stream := validStream(rng, commands)
		split := func(text string) [][]byte { return slices.Collect(slices.Chunk([]byte(text), 1+rng.IntN(100))) }

		want := readWithRueidis(t, unchecked, commands, split(stream))
		if len(want.replies) != commands || !want.whole {
			t.Fatalf("the stream %q is invalid: rueidis has read %+v for %d commands", stream, want, commands)
		}
		if got := readWithRueidis(t, checked, commands, split(stream)); !slices.Equal(got.replies, want.replies) || !got.whole {
			t.Fatalf("of %q, read %+v, want %+v", stream, got, want)
		}
		stream += validValue(rng, 2)
		if got := readWithRueidis(t, checked, commands, split(stream)); !slices.Equal(got.replies, want.replies) || got.whole {
			t.Fatalf("of %q, read %+v, want a closed connection after %q", stream, got, want.replies)
		}
	}
}

// No stream makes rueidis panic, and the framer stops at the same byte however the stream is split.
func FuzzCheckedConn(f *testing.F) {
	for _, stream := range []string{"-ERR idle\r\n", "_idle", "_\r0|-1\r\n", "#t\r%-1\r\n", "!81\n", "$-2\r\n", "$?\r\n;-1\r\n", "*1\r\n.\r\n", "$1798985671000000\r\n"} {
		f.Add([]byte(stream), uint8(0), uint8(200))
		f.Add([]byte(stream), uint8(1), uint8(0))
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for replies := range uint8(8) {
		f.Add([]byte(validStream(rng, int(replies))), replies, replies)
	}
	// checkedConn states both limitations. The second only bounds the memory of the fuzzer.
	beyondTheCheck := regexp.MustCompile(`subscribe|[$=!*~>%|]0*[1-9]\d{4,8}\r`)

	f.Fuzz(func(t *testing.T, stream []byte, commands, chunkSize uint8) {
		if beyondTheCheck.Match(stream) {
			t.Skip()
		}
		commands %= 8
		chunks := slices.Collect(slices.Chunk(stream, 1+int(chunkSize)))
		readWithRueidis(t, checked, int(commands), chunks)

		passed := func(chunks ...[]byte) []byte {
			conn := &checkedConn{Conn: &scriptedConn{replies: new(net.Buffers(slices.Clone(chunks)))}}
			conn.pending.Store(int64(commands))
			got, _ := io.ReadAll(conn)
			return got
		}
		if inChunks, atOnce := passed(chunks...), passed(stream); !bytes.Equal(inChunks, atOnce) {
			t.Errorf("passed %q in chunks, but %q at once", inChunks, atOnce)
		}
	})
}
