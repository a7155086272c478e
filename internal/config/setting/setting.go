// Package setting reads the values of flags and their STINT_* variables. The stint command and
// stint.ConfigFromEnv share it, so that both accept the same spellings.
package setting

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/config/quantity"
	"github.com/stint-go/stint/internal/fileerr"
)

var (
	// dockerLink matches the value of ALIAS_NAME, which Docker sets for a linked container.
	dockerLink = regexp.MustCompile(`^/[^/]+/[^/]+$`)
	// securityFlags reject an empty variable, which would otherwise turn a protection off.
	securityFlags = []string{"key-file", "tls-cert", "tls-key", "tls-client-ca"}
)

// NodeFlags maps fields of stint.Config to the flags that set them.
var NodeFlags = map[string]string{
	"Name": "name", "Bind": "gossip", "Advertise": "advertise", "Join": "join", "Label": "label", "StateFile": "state",
	"ProbeInterval": "probe-interval", "SyncInterval": "sync-interval", "StrictTimeout": "strict-timeout",
	"MaxKeys": "max-keys", "MaxOverrides": "max-overrides", "MaxLimits": "max-limits", "MaxLogBytes": "max-log-bytes",
	"JoinTimeout": "join-timeout", "PartitionMemory": "partition-memory",
}

// FieldNames returns [NodeFlags] with each flag replaced by name(flag).
func FieldNames(name func(flag string) string) map[string]string {
	names := make(map[string]string, len(NodeFlags))
	for field, flag := range NodeFlags {
		names[field] = name(flag)
	}
	return names
}

// Variable returns the name of a flag's environment variable.
func Variable(flag string) string {
	return "STINT_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Lookup returns the value of a flag's variable without surrounding space, and reports whether it
// is set. A blank variable counts as unset, unless it configures a protection.
func Lookup(flag string) (string, bool) {
	value, set := os.LookupEnv(Variable(flag))
	if !set || IsDockerLink(Variable(flag), value) {
		return "", false
	}
	value = strings.TrimSpace(value)
	return value, value != "" || slices.Contains(securityFlags, flag)
}

// IsDockerLink reports whether Docker set the variable to name a linked container.
func IsDockerLink(name, value string) bool {
	return strings.HasSuffix(name, "_NAME") && dockerLink.MatchString(value)
}

// CheckFile returns an error unless value, from the variable of flag, names a file. The error
// omits the value, which may be the secret that belongs in the file.
func CheckFile(flag, value string) error {
	_, err := os.Stat(value)
	if err == nil {
		return nil
	}
	remedies := fileerr.Read
	if flag == "key-file" {
		remedies = fileerr.ReadKeyFile
	}
	if errors.Is(err, os.ErrPermission) { // the name may be right
		return fmt.Errorf("%s: %w", Variable(flag), remedies.Explain(errors.Unwrap(err)))
	}
	return fmt.Errorf("%s must be the name of a file: %w", Variable(flag), remedies.Explain(errors.Unwrap(err)))
}

// List returns the items of a repeatable flag's variable.
func List(text string) []string { return Split(text, ",\n") }

// Split splits text at any of the separators, and drops blank items.
func Split(text, separators string) (items []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// RespellCount rewrites a count such as 1,000 or 2M for [strconv.ParseInt] with base 0.
func RespellCount(text string) (string, error) {
	if _, err := strconv.ParseInt(text, 0, 64); err == nil {
		return text, nil
	}
	n, err := quantity.Count(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("%q %w", text, err)
	case !n.IsInt():
		return "", fmt.Errorf("%q is not a whole number", text)
	}
	return n.RatString(), nil
}
