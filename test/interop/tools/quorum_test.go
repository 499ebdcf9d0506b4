//go:build interop

package tools

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// quorumCommands are given to Kafka's metadata-quorum tool and to Ottla's. $S and $C are the flags for brokers and for controllers.
const quorumCommands = `
$S
$S nonsense
describe --status
$S $C describe --status
$S describe
$S describe --status
$C describe --status
$C describe --replication
$S describe --status --replication
$S describe --status --human-readable
$S describe --nonsense
$S add-controller
$S --command-config nothing add-controller
$S --command-config empty add-controller
$S --command-config negative add-controller
$S --command-config broker add-controller
$S --command-config homeless add-controller
$S --command-config unformatted add-controller
$S --command-config node add-controller --dry-run
$S --command-config node add-controller
$C --command-config node add-controller
$S remove-controller
$S remove-controller --controller-id 1
$S remove-controller -d AAAAAAAAAAAAAAAAAAAA9w
$S remove-controller -i one -d AAAAAAAAAAAAAAAAAAAA9w
$S remove-controller -i -1 -d AAAAAAAAAAAAAAAAAAAA9w
$S remove-controller -i 1 -d short
$S remove-controller -i 1 -d AAAAAAAAAAAAAAAAAAAA9w --dry-run
$S remove-controller -i 1 -d AAAAAAAAAAAAAAAAAAAA9w --dry-run --unregister
$S remove-controller -i 1 -d AAAAAAAAAAAAAAAAAAAA9w
$C remove-controller -i 1 -d AAAAAAAAAAAAAAAAAAAA9w
$C remove-controller -i 1 -d AAAAAAAAAAAAAAAAAAAA9w --unregister
`

// Ottla's tool prints what Kafka's does, and ends with the same code.
func TestQuorumTool(t *testing.T) {
	c := node(t)
	jvm := servertest.StartJVM(t)
	link := filepath.Join(t.TempDir(), "kafka-metadata-quorum.sh")
	if err := os.Symlink(servertest.Binary(t), link); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	settings, err := os.ReadFile(c.Properties)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"empty": "", "negative": "node.id=-1\n", "broker": "node.id=1\nprocess.roles=broker\n", "homeless": "node.id=1\nprocess.roles=controller\n",
		"unformatted": "node.id=1\nprocess.roles=controller\nlog.dirs=" + dir + "\n", "node": string(settings),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	flags := strings.NewReplacer("$S", "--bootstrap-server "+c.Bootstrap, "$C", "--bootstrap-controller "+c.Controller, "--command-config ", "--command-config "+dir+"/")
	for command := range strings.Lines(strings.TrimSpace(quorumCommands)) {
		command = strings.TrimSpace(command)
		args := strings.Fields(flags.Replace(command))
		want := jvm.Run(t, quorumCommand, args...)
		var got servertest.Output
		ours := exec.Command(link, args...)
		var stdout, stderr strings.Builder
		ours.Stdout, ours.Stderr = &stdout, &stderr
		_ = ours.Run()
		got.Code, got.Out, got.Err = ours.ProcessState.ExitCode(), stdout.String(), stderr.String()
		if diff := cmp.Diff(quorumText(want, command), quorumText(got, command)); diff != "" {
			t.Errorf("%s\n(- Kafka's, + Ottla's)\n%s", command, diff)
		}
	}
}

// quorumText reduces an output to what must be equal: the exit code, standard output without the
// numbers of a description, and whether there is an error message.
func quorumText(o servertest.Output, command string) string {
	if strings.Contains(command, "describe") {
		o.Out = number.ReplaceAllString(o.Out, "N")
	}
	return fmt.Sprintf("exit %d\n%s--\nerror: %t", o.Code, o.Out, strings.TrimSpace(o.Err) != "")
}
