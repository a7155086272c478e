package cluster

import (
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// BenchmarkEncryption sends what 10,000 entries take, a frame of 120,000 bytes, over the
// loopback with and without TLS, in turn, every 5 ms. The metrics are CPU time of the thread
// that sends and of the one that receives, kernel included, and the ratios.
func BenchmarkEncryption(b *testing.B) {
	plaintext, encrypted := newCourse(b, nil), newCourse(b, linkEncrypter(mustRing(b, key(1))))
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	frame := make([]byte, 120_000)
	pause := time.NewTicker(5 * time.Millisecond)
	defer pause.Stop()
	for b.Loop() {
		plaintext.run(b, frame)
		<-pause.C
		encrypted.run(b, frame)
		<-pause.C
	}
	micros := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(b.N) }
	b.ReportMetric(micros(plaintext.sending), "µs-send-plaintext")
	b.ReportMetric(micros(plaintext.receiving), "µs-recv-plaintext")
	b.ReportMetric(float64(encrypted.sending)/float64(plaintext.sending), "encrypted/plaintext-send")
	b.ReportMetric(float64(encrypted.receiving)/float64(plaintext.receiving), "encrypted/plaintext-recv")
}

// course is a stream with a reader on a thread of its own.
type course struct {
	w                  *frameWriter
	read               chan time.Duration // of the thread, after each frame
	sending, receiving time.Duration
	before             time.Duration
}

func newCourse(b *testing.B, s *encrypter) *course {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	accepted := make(chan net.Conn)
	go func() {
		conn, err := ln.Accept()
		if err == nil && s != nil {
			conn, err = s.handshake(conn, false)
		}
		if err != nil {
			b.Error(err)
		}
		accepted <- conn
	}()
	near, err := net.Dial("tcp", ln.Addr().String())
	if err == nil && s != nil {
		near, err = s.handshake(near, true)
	}
	if err != nil {
		b.Fatal(err)
	}
	far := <-accepted
	b.Cleanup(func() {
		near.Close()
		far.Close()
	})
	c := &course{w: newFrameWriter(near, writeTimeout), read: make(chan time.Duration)}
	go c.receive(far)
	c.before = <-c.read
	return c
}

func (c *course) receive(conn net.Conn) {
	runtime.LockOSThread()
	defer close(c.read)
	r := newFrameReader(conn)
	for {
		c.read <- threadTime()
		if _, err := r.next(); err != nil {
			return
		}
	}
}

func (c *course) run(b *testing.B, data []byte) {
	start := threadTime()
	if err := c.w.write([]frame{{data}}); err != nil {
		b.Fatal(err)
	}
	c.sending += threadTime() - start
	now := <-c.read
	c.receiving += now - c.before
	c.before = now
}

func threadTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_THREAD, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
