package load

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/arrivals"
)

const (
	// maxWaiting is how many takes may wait for a response from one server.
	maxWaiting = 4096

	dialWait        = time.Second            // for a connection
	redialWait      = 250 * time.Millisecond // between attempts
	responseTimeout = 10 * time.Second       // for the next response, before the connection is closed
)

// client sends pipelined takes to one server over one connection; responses arrive in request
// order. This uses half the CPU time of net/http's client, which matters when the servers share the
// machine, and sends each take on time even if earlier ones are slow.
//
// add and flush belong to the driving goroutine, run and read are goroutines of their own.
// Only the goroutine that holds a take's index writes its record.
type client struct {
	endpoint api.Endpoint
	takes    []arrivals.Take
	tally    *tally

	waiting atomic.Int64 // added, and not yet settled
	body    []byte       // the batch being built
	ids     []int32
	batches chan batch // never full: each batch holds a waiting take
}

// A batch is a group of requests that are written together.
type batch struct {
	body []byte
	ids  []int32
}

// add appends a take to the next batch.
func (c *client) add(id int32, body []byte) {
	c.tally.asked.Add(1)
	if c.waiting.Add(1) > maxWaiting {
		c.settle(id, arrivals.Unsent)
		return
	}
	c.body = append(c.body, "POST /v1/take HTTP/1.1\r\nHost: "...)
	c.body = append(c.body, c.endpoint.Host...)
	if value := c.endpoint.Token.Header(); value != "" {
		c.body = append(c.body, "\r\nAuthorization: "...)
		c.body = append(c.body, value...)
	}
	c.body = append(c.body, "\r\nContent-Type: application/json\r\nContent-Length: "...)
	c.body = strconv.AppendInt(c.body, int64(len(body)), 10)
	c.body = append(c.body, "\r\n\r\n"...)
	c.body = append(c.body, body...)
	c.ids = append(c.ids, id)
}

// flush queues the batch for sending.
func (c *client) flush() {
	if len(c.ids) > 0 {
		c.batches <- batch{c.body, c.ids}
		c.body, c.ids = nil, nil
	}
}

// settle records the outcome of a take.
func (c *client) settle(id int32, o arrivals.Outcome) {
	c.takes[id].Outcome = o
	c.waiting.Add(-1)
	c.tally.by[o].Add(1)
}

// run writes batches until the channel closes, and then waits for the responses. Without a
// connection a batch is dropped, because an open loop does not catch up.
func (c *client) run(ctx context.Context) {
	l, redials := c.dial(ctx), rate.NewLimiter(rate.Every(redialWait), 1)
	redials.Allow()
	for batch := range c.batches {
		if l.broken() && redials.Tokens() >= 1 {
			l.close()
			l = c.dial(ctx)
			redials.Allow() // afterwards, so that a slow dial is followed by a pause too
		}
		if l.broken() {
			for _, id := range batch.ids {
				c.settle(id, arrivals.Unsent)
			}
			continue
		}
		now := time.Now().UnixNano()
		for _, id := range batch.ids {
			c.takes[id].From = now
		}
		l.sent <- batch.ids
		l.conn.SetWriteDeadline(time.Now().Add(responseTimeout))
		if _, err := l.conn.Write(batch.body); err != nil {
			l.conn.Close()
		}
	}
	l.close()
}

// line is one connection and the goroutine that reads from it.
type line struct {
	conn net.Conn
	sent chan []int32 // takes that await a response; never full, like batches
	down atomic.Bool
	read sync.WaitGroup
}

func (l *line) broken() bool { return l == nil || l.down.Load() }

// close waits until every take sent has been settled.
func (l *line) close() {
	if l == nil {
		return
	}
	close(l.sent)
	l.read.Wait()
	l.conn.Close()
}

func (c *client) dial(ctx context.Context) *line {
	ctx, cancel := context.WithTimeout(ctx, dialWait)
	defer cancel()
	conn, err := c.endpoint.Dial(ctx)
	if err != nil {
		return nil
	}
	l := &line{conn: conn, sent: make(chan []int32, maxWaiting)}
	l.read.Go(func() { c.read(l) })
	return l
}

// read settles the takes sent on a connection, in order. An error closes the connection and fails
// the remaining takes.
func (c *client) read(l *line) {
	in := bufio.NewReader(l.conn)
	for ids := range l.sent {
		for _, id := range ids {
			if l.down.Load() {
				c.settle(id, arrivals.Failed)
				continue
			}
			l.conn.SetReadDeadline(time.Now().Add(responseTimeout))
			o, err := readResponse(in, &c.takes[id])
			if err != nil {
				l.down.Store(true)
				l.conn.Close()
			}
			c.settle(id, o)
		}
	}
}

// readResponse reads one response into its take. After an error, no more responses follow.
func readResponse(in *bufio.Reader, t *arrivals.Take) (arrivals.Outcome, error) {
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		return arrivals.Failed, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	if err == nil && resp.Close {
		err = fmt.Errorf("server closed the connection")
	}
	t.Done = time.Now().UnixNano()
	t.To = t.Done
	if from, to, ok := arrivals.Stamps(resp.Header.Get(api.DecidedAt)); ok {
		t.From, t.To = from, to
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return arrivals.Admitted, err
	case http.StatusTooManyRequests:
		return arrivals.Refused, err
	}
	return arrivals.Failed, err
}

// tally holds the running totals of a run.
type tally struct {
	asked atomic.Int64
	by    [arrivals.Admitted + 1]atomic.Int64
}
