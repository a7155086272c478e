package fileerr

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestExplain(t *testing.T) {
	open := func(err error) error { return &fs.PathError{Op: "open", Path: "a", Err: err} }
	dial := func(err error) error {
		return &net.OpError{Op: "dial", Net: "unix", Err: os.NewSyscallError("connect", err)}
	}
	for _, tt := range []struct {
		remedies Remedies
		err      error
		remedy   string
	}{
		{Read, open(syscall.EACCES), "let that user read it"},
		{Read, open(syscall.EPERM), "let that user read it"},
		{Read, open(syscall.ENOENT), "check the path"},
		{Read, open(syscall.EISDIR), "name a file, and check any bind mount"},
		{Read.IfMissing("restore it"), fs.ErrNotExist, "restore it"},
		{ReadKeyFile, open(syscall.ENOENT), "check the path, or create a key file with stint keygen"},
		{ReadKeyFile, open(syscall.EACCES), "let that user read it"},
		{ReadKeyFile, open(syscall.EISDIR), "name a file"},
		{Create, open(syscall.EACCES), "let that user write to the directory"},
		{Create, open(syscall.ENOENT), "create the directory"},
		{Create, open(syscall.ENOTDIR), ""}, // on Windows, this code means that the directory is missing
		{Create, open(syscall.EROFS), "mount a writable volume"},
		{Create, open(syscall.ENOSPC), "free some space"},
		{Create, errors.Join(open(syscall.EDQUOT), nil), "free some space"},
		{Connect, dial(syscall.EACCES), "let that user write to the socket"},
		{Connect, dial(syscall.ENOENT), "check the path, and that the server is running"},
		{Remedies{Directory: "own"}, open(syscall.EISDIR), "own"},
		{Remedies{Other: "other"}, open(syscall.EBUSY), "other"},
		{Remedies{Other: "other"}, open(syscall.EROFS), "mount a writable volume"},
	} {
		got := tt.remedies.Explain(tt.err)
		want := fmt.Sprintf("%v (running as user %s): %s", tt.err, user(), tt.remedy)
		if !strings.HasPrefix(got.Error(), want) || !errors.Is(got, tt.err) {
			t.Errorf("got %q, want %q and the original error", got, want)
		}
	}
}

func TestExplainEscapesThePath(t *testing.T) {
	err := &fs.PathError{Op: "open", Path: "a\x1b", Err: fs.ErrNotExist}
	if got := Read.Explain(err); !strings.HasPrefix(got.Error(), `open a\u001b: `) || !errors.Is(got, err) {
		t.Errorf("got %q, want an escaped path and the original error", got)
	}
}

func TestExplainKeepsOtherErrors(t *testing.T) {
	for _, err := range []error{nil, io.EOF, syscall.ECONNREFUSED, os.ErrDeadlineExceeded} {
		if got := Read.Explain(err); got != err {
			t.Errorf("got %v, want %v", got, err)
		}
	}
	if got := (Remedies{Other: "other"}).Explain(nil); got != nil {
		t.Errorf("got %v, want nil", got)
	}
}
