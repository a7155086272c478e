package validate

import (
	"errors"
	"io/fs"
	"testing"
)

func TestErrors(t *testing.T) {
	flags := map[string]string{"StateFile": "--state"}
	var errs Errors
	if err := Rename(errs.Err("config"), flags); err != nil {
		t.Errorf("empty list: got %v, want nil", err)
	}

	errs.AddField("StateFile", "is unusable: %w", fs.ErrPermission)
	errs.AddField("Name", "is %q", "config: StateFile") // a value is never renamed
	errs.Add("no rules")
	const rest = " is unusable: permission denied\nconfig: Name is \"config: StateFile\"\nconfig: no rules"
	err := errs.Err("config")
	for want, got := range map[string]error{"config: StateFile" + rest: err, "--state" + rest: Rename(err, flags)} {
		if got.Error() != want || !errors.Is(got, fs.ErrPermission) {
			t.Errorf("got %q, want %q wrapping fs.ErrPermission", got, want)
		}
	}
}
