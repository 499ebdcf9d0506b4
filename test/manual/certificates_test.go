//go:build interop

package manual

import (
	"os/exec"
	"strings"
	"testing"
)

// TestCertificateRecipe secures the three nodes of the manual with the files that the OpenSSL
// commands of guide/own-files.md create.
func TestCertificateRecipe(t *testing.T) {
	t.Parallel()
	w := &walkthrough{site: newSite(t, 3), codeBlocks: readManual(t)}
	w.secured = true
	// The nodes advertise an IP address, for which the page says to write IP: instead of DNS:.
	recipe := strings.ReplaceAll(w.block("Create certificates", 0), "DNS:$host", "DNS:$host,IP:127.0.0.1")
	cmd := exec.Command("sh", "-ec", recipe+"for host in kafka-?; do cp ca.pem $host; cp $host.pem $host/node.pem; done")
	cmd.Dir = w.root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	w.setUp()
	w.checkLogin()
}
