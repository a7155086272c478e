package redistest

import (
	"strings"
	"testing"
)

func TestServer(t *testing.T) {
	s := Start(t, "--maxmemory", "9mb")
	if got := s.Do("SET", "a", "1"); got != "+OK" {
		t.Errorf("SET = %q, want +OK", got)
	}
	pid := s.Pid()
	s.Restart()
	if s.Pid() == pid || s.Pid() == 0 {
		t.Errorf("got process %d, was %d", s.Pid(), pid)
	}
	if got := s.Do("GET", "a"); got != "$-1" {
		t.Errorf("GET after a restart without persistence = %q, want $-1", got)
	}
	s.Stop()
	if responds(s.Addr()) || s.Pid() != 0 {
		t.Error("server is still running after Stop")
	}
	s.Restart()
	if got, err := Do(s.Addr(), "NONSENSE"); err != nil || !strings.HasPrefix(got, "-ERR") {
		t.Errorf("got %q, %v for an unknown command, want -ERR", got, err)
	}
}
