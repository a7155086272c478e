package main

import (
	"bufio"
	"hash/maphash"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
)

const (
	messageSize = 64  // bytes in each direction, roughly those of a forwarded take
	maxInFlight = 256 // more than wrk has connections
)

// withRoundTrip is the baseline for owner mode. It spreads the clients over this replica and its peers,
// and waits for an echo from the client's peer before it calls next. It serves echoes at addr.
// Its goroutines last as long as the process, which any network error ends.
func withRoundTrip(addr string, peers []string, next http.Handler) http.HandlerFunc {
	listener, err := net.Listen("tcp", addr)
	exitOn(err)
	go func() {
		for {
			conn, err := listener.Accept()
			exitOn(err)
			go echo(conn)
		}
	}()
	var links []link
	for _, peer := range peers {
		links = append(links, dial(peer))
	}
	seed := maphash.MakeSeed()
	return func(w http.ResponseWriter, r *http.Request) {
		owner := int(maphash.String(seed, r.Header.Get("X-Forwarded-For")) % replicaCount)
		if owner < len(links) {
			links[owner].roundTrip()
		}
		next.ServeHTTP(w, r)
	}
}

// echo avoids io.Copy, which would splice the bytes without reading them into the process.
func echo(conn net.Conn) {
	buf := make([]byte, maxInFlight*messageSize)
	for {
		n, err := conn.Read(buf)
		exitOn(err)
		_, err = conn.Write(buf[:n])
		exitOn(err)
	}
}

// A link is one connection to a peer. Concurrent requests share its system calls, as in owner mode.
// A connection per request would make more of them than Stint does, and so flatter it.
type link struct {
	conn         net.Conn
	queued, sent chan chan struct{} // each request's channel, which its response closes
}

func dial(peer string) link {
	conn, err := net.Dial("tcp", peer)
	exitOn(err)
	l := link{conn, make(chan chan struct{}, maxInFlight), make(chan chan struct{}, maxInFlight)}
	go l.write()
	go l.read()
	return l
}

func (l link) roundTrip() {
	done := make(chan struct{})
	l.queued <- done
	<-done
}

func (l link) write() {
	w, message := bufio.NewWriter(l.conn), make([]byte, messageSize)
	for done := range l.queued {
		if w.Buffered() == 0 {
			runtime.Gosched() // lets the handlers that are ready join this write
		}
		l.sent <- done
		w.Write(message) // Flush reports its error
		if len(l.queued) == 0 {
			exitOn(w.Flush())
		}
	}
}

func (l link) read() {
	r, message := bufio.NewReader(l.conn), make([]byte, messageSize)
	for {
		_, err := io.ReadFull(r, message)
		exitOn(err)
		close(<-l.sent)
	}
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
