package deploy_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// installScript runs .ci/packages as root of a mount namespace, with an apt-get that only installs and enables a unit.
const installScript = `
for dir in /etc/systemd/system /usr/local/lib /usr/sbin; do mount -t tmpfs none $dir; done
cat >/usr/sbin/apt-get <<'END'
#!/bin/sh
[ "$1" = install ] || exit 0
/usr/sbin/policy-rc.d && echo "the service would have started"
mkdir -p /usr/local/lib/systemd/system
printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >/usr/local/lib/systemd/system/example.service
systemctl enable --quiet example.service || true
END
chmod +x /usr/sbin/apt-get
export PATH=/usr/sbin:$PATH SYSTEMD_OFFLINE=1
../../.ci/packages no-such-program=example
echo "state: $(systemctl is-enabled example.service), files: $(ls /usr/sbin)."
`

func TestInstalledServiceIsDisabledNotMasked(t *testing.T) {
	testkit.RequireProgram(t, "systemctl")
	testkit.RequireProgram(t, "unshare")
	if _, err := os.Stat("/etc/debian_version"); err != nil {
		t.Skip("the script installs only on Debian")
	}
	if err := exec.Command("unshare", "--map-root-user", "--mount", "true").Run(); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	out, err := exec.Command("unshare", "--map-root-user", "--mount", "sh", "-ec", installScript).CombinedOutput()
	if got := string(out); err != nil || strings.Contains(got, "started") ||
		!strings.Contains(got, "# disabled example.service") || !strings.Contains(got, "state: disabled, files: apt-get.") {
		t.Errorf("got %v:\n%s", err, out)
	}
}
