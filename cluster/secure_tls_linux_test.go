package cluster

import (
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// BenchmarkEncryption sends a frame of 120,000 bytes, the size of 10,000 entries, over loopback every 5 ms,
// alternately with and without TLS. It reports the CPU time of the sending and receiving threads, including
// kernel time, and the ratios of encrypted to plaintext.
func BenchmarkEncryption(b *testing.B) {
	plaintext, encrypted := newTimedStream(b, nil), newTimedStream(b, linkEncrypter(mustRing(b, clusterKey(1))))
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	frame := make([]byte, 120_000)
	pause := time.NewTicker(5 * time.Millisecond)
	defer pause.Stop()

	for b.Loop() {
		plaintext.send(b, frame)
		<-pause.C
		encrypted.send(b, frame)
		<-pause.C
	}

	micros := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(b.N) }
	b.ReportMetric(micros(plaintext.sending), "µs-send-plaintext")
	b.ReportMetric(micros(plaintext.receiving), "µs-recv-plaintext")
	b.ReportMetric(float64(encrypted.sending)/float64(plaintext.sending), "encrypted/plaintext-send")
	b.ReportMetric(float64(encrypted.receiving)/float64(plaintext.receiving), "encrypted/plaintext-recv")
}

// timedStream is a loopback stream that measures the CPU time of its sender and its receiver.
type timedStream struct {
	w                  *frameWriter
	receiverTime       chan time.Duration // the receiving thread's CPU time, after each frame
	sending, receiving time.Duration
	lastReceiverTime   time.Duration // the latest value from receiverTime
}

// newTimedStream opens a stream that s encrypts, or a plaintext one if s is nil.
func newTimedStream(b *testing.B, s *encrypter) *timedStream {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()

	accepted := make(chan net.Conn)
	go func() {
		conn, err := ln.Accept()
		if err == nil && s != nil {
			conn, err = s.handshake(conn, asServer)
		}
		if err != nil {
			b.Error(err)
		}
		accepted <- conn
	}()

	near, err := net.Dial("tcp", ln.Addr().String())
	if err == nil && s != nil {
		near, err = s.handshake(near, asClient)
	}
	if err != nil {
		b.Fatal(err)
	}
	far := <-accepted
	b.Cleanup(func() {
		near.Close()
		far.Close()
	})

	c := &timedStream{w: newFrameWriter(near, writeTimeout), receiverTime: make(chan time.Duration)}
	go c.receive(far)
	c.lastReceiverTime = <-c.receiverTime
	return c
}

// receive reads frames on a thread of its own until conn closes.
func (c *timedStream) receive(conn net.Conn) {
	runtime.LockOSThread()
	defer close(c.receiverTime)
	r := newFrameReader(conn)
	for {
		c.receiverTime <- threadTime()
		if _, err := r.next(); err != nil {
			return
		}
	}
}

// send sends one frame, waits for it to be read, and adds up the CPU time of each side.
func (c *timedStream) send(b *testing.B, data []byte) {
	start := threadTime()
	if err := c.w.write([]frame{{data}}); err != nil {
		b.Fatal(err)
	}
	c.sending += threadTime() - start
	now := <-c.receiverTime
	c.receiving += now - c.lastReceiverTime
	c.lastReceiverTime = now
}

// threadTime returns the user and system CPU time of the calling thread.
func threadTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_THREAD, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
