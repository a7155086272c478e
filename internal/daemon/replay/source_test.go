package replay

import (
	"strings"
	"testing"
)

func TestNamesOtherCompression(t *testing.T) {
	for format, magic := range map[string]string{"bzip2": "BZh91AY&SY", "xz": "\xfd7zXZ\x00", "zstd": "\x28\xb5\x2f\xfd", "zip": "PK\x03\x04"} {
		_, err := Run(t.Context(), Config{Rules: parseRules(t, "routes: {default: 1/h}")}, Log{"log", strings.NewReader(magic + "\x01\r\x02\n")})
		if err == nil || !strings.Contains(err.Error(), "compressed with "+format) {
			t.Errorf("%s: got %v", format, err)
		}
	}
}
