package redistest

import (
	"strings"
	"testing"
)

func TestServer(t *testing.T) {
	s := Start(t, "--maxmemory", "9mb")
	if got := s.Do("SET", "a", "1"); got != "+OK" {
		t.Errorf("got %q of SET", got)
	}
	pid := s.Pid()
	s.Restart()
	if s.Pid() == pid || s.Pid() == 0 {
		t.Errorf("got process %d, was %d", s.Pid(), pid)
	}
	if got := s.Do("GET", "a"); got != "$-1" {
		t.Errorf("got %q of GET after a restart without a file", got)
	}
	s.Stop()
	if answers(s.Addr()) || s.Pid() != 0 {
		t.Error("it answers while it is down")
	}
	s.Restart()
	if got, err := Do(s.Addr(), "NONSENSE"); err != nil || !strings.HasPrefix(got, "-ERR") {
		t.Errorf("got %q, %v of nonsense", got, err)
	}
}
