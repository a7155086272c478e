//go:build !unix

package redistest

// Pause skips the test.
func (s *Server) Pause() { s.t.Skip("suspending a process requires Unix") }

// Resume does nothing, because no server can be paused.
func (s *Server) Resume() {}
