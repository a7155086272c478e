package testkit

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// testVariable matches the names of the STINT_ variables that are for the tests.
var testVariable = regexp.MustCompile(`^STINT_(TEST_.*|COMPAT_.*|OVERLOAD|SEED|SOAK|SWEEP)$`)

// The manual has its reader export settings such as STINT_JOIN, which the examples and the tests' daemons would obey.
// A test binary that a test starts as a daemon has no test flags, and keeps the settings that the test has given it.
func init() {
	if !slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.") }) {
		return
	}
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "STINT_") && !testVariable.MatchString(name) {
			os.Unsetenv(name)
		}
	}
}
