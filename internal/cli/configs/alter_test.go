package configs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
)

func addedFromFile(t *testing.T, lines ...string) (map[string]string, error) {
	t.Helper()
	file, cmd := filepath.Join(t.TempDir(), "add.properties"), NewConfigs(new(command.Streams))
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Flags().Set("add-config-file", file); err != nil {
		t.Fatal(err)
	}
	return (&configs{cmd: cmd}).added()
}

func TestAMisplacedSecretIsNeitherSentNorPrinted(t *testing.T) {
	for _, secret := range []string{"hunter2", "hunter2/K7+bPx==", "hunter2.example", "hunter2 and more words"} {
		if _, err := addedFromFile(t, "ssl.key.password=", secret); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got the error %v", secret, err)
		}
	}
}

func TestOrdinaryLinesAreNotTakenForSecrets(t *testing.T) {
	for _, line := range []string{
		"retention.ms=1", "leader.replication.throttled.replicas=", "listener.name.INTERNAL.ssl.endpoint.identification.algorithm=",
		"producer_byte_rate=1", "request_percentage=1", "SCRAM-SHA-512=password=x", "metrics=", "match=client_id=a",
		"root=INFO", "kafka.server.ReplicaManager=DEBUG", "config.providers.file.class=x", "my.plugin.setting=1",
	} {
		if added, err := addedFromFile(t, line); len(added) != 1 {
			t.Errorf("%s: got %v, and the error %v", line, added, err)
		}
	}
}
