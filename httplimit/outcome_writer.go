package httplimit

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// WatchStatus (for adapter authors) returns w, wrapped so that it calls [Admission.SetStatus] if an
// [Outcome] needs that.
func (a *Admission) WatchStatus(w http.ResponseWriter) http.ResponseWriter {
	if !a.NeedsStatus() {
		return w
	}
	return statusWriter{w, a}
}

// setHTTPStatus is SetStatus, but ignores an informational status.
func (a *Admission) setHTTPStatus(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		a.SetStatus(status)
	}
}

// statusWriter reports the status of a response before the client can see it.
type statusWriter struct {
	http.ResponseWriter
	a *Admission
}

// Unwrap supports [http.ResponseController].
func (w statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w statusWriter) WriteHeader(status int) {
	w.a.setHTTPStatus(status)
	w.ResponseWriter.WriteHeader(status)
}

// Write implements [http.ResponseWriter].
func (w statusWriter) Write(b []byte) (int, error) {
	if w.a.NeedsStatus() {
		w.a.SetStatus(implicitStatus(w.ResponseWriter))
	}
	return w.ResponseWriter.Write(b)
}

// implicitStatus returns the status that w sends if its body is written first. That is 200, unless w
// belongs to a framework in which a handler can set the status without writing it.
func implicitStatus(w http.ResponseWriter) int {
	switch w := w.(type) {
	case statusWriter:
		return implicitStatus(w.ResponseWriter)
	case interface{ Status() int }:
		return max(w.Status(), http.StatusOK)
	}
	return http.StatusOK
}

// ReadFrom lets the server use sendfile.
func (w statusWriter) ReadFrom(r io.Reader) (int64, error) {
	// The first bytes go through Write, which reports the status, because the rest may take long.
	// The struct hides this method from io.Copy, which would call it again.
	const start = 512
	first, err := io.Copy(struct{ io.Writer }{w}, io.LimitReader(r, start))
	if err != nil || first < start {
		return first, err
	}
	rest, err := io.Copy(w.ResponseWriter, r)
	return first + rest, err
}

// Flush implements [http.Flusher].
func (w statusWriter) Flush() { _ = w.FlushError() }

// FlushError supports [http.ResponseController].
func (w statusWriter) FlushError() error {
	if w.a.NeedsStatus() && canFlush(w.ResponseWriter) {
		w.a.SetStatus(implicitStatus(w.ResponseWriter))
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// canFlush reports whether a flush would reach a writer that supports it.
func canFlush(w http.ResponseWriter) bool {
	switch w := w.(type) {
	case statusWriter:
		return canFlush(w.ResponseWriter)
	case http.Flusher, interface{ FlushError() error }:
		return true
	case interface{ Unwrap() http.ResponseWriter }:
		return canFlush(w.Unwrap())
	}
	return false
}

// CloseNotify implements the deprecated [http.CloseNotifier], without which Gin's streams panic. The
// channel is nil if the server does not support it.
func (w statusWriter) CloseNotify() <-chan bool { return closeNotify(w.ResponseWriter) }

func closeNotify(w http.ResponseWriter) <-chan bool {
	switch w := w.(type) {
	case interface{ CloseNotify() <-chan bool }:
		return w.CloseNotify()
	case interface{ Unwrap() http.ResponseWriter }:
		return closeNotify(w.Unwrap())
	}
	return nil
}

// Hijack implements [http.Hijacker]. It returns [http.ErrNotSupported] if the server cannot hijack.
func (w statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buf, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.a.setHTTPStatus(http.StatusSwitchingProtocols)
	}
	return conn, buf, err
}
