package manual

import (
	"os/exec"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// TestInitOnBusyBox runs install.sh where BusyBox has all the commands.
func TestInitOnBusyBox(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 1)
	if _, err := exec.LookPath("busybox"); err != nil {
		thorough.Lacks(t, "this test needs Debian's busybox-static")
	}
	n.admin("ottla init kafka-1")
	n.admin(`cat >kafka-1/on-busybox <<'END'
		set -e
		mkdir -p /run/bin && cp "$(command -v busybox)" /run/bin && /run/bin/busybox --install /run/bin
		for dir in /usr/sbin /sbin /usr/bin /bin; do /run/bin/mount --bind /run/bin $dir; done
		PATH=/bin exec sh kafka-1/install.sh
END
		scp -r kafka-1 kafka-1:
		printf 'root:x:0:0::/root:/bin/sh\nother:x:999:998::/:/bin/sh' | ssh kafka-1 tee /etc/passwd
		printf 'root:x:0:\nother:x:998:' | ssh kafka-1 tee /etc/group`)
	const install = "ssh kafka-1 unshare --mount sh kafka-1/on-busybox"
	n.admin(install, "1 of 1")
	n.admin("ottla init; scp -r kafka-1 kafka-1:\n"+install+"; ottla health --wait 80s", "Installed the certificate", "1 of 1 broker serving")
	n.admin(`ssh kafka-1 'id other; stat -c %U:%G /proc/$(cat /run/ottla.pid) /var/lib/ottla/meta.properties'`, `uid=999\(other\).*\nottla:ottla\nottla:ottla\n`)
	n.admin("ssh kafka-1 id ottla", `uid=997\(ottla\) gid=997\(ottla\)`)
	if starts := n.count("Starting node", "kafka-1"); starts != 1 {
		t.Errorf("the node has started %d times", starts)
	}
}
