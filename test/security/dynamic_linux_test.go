package security

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// hang makes other processes block when they open a file, until release is called.
func hang(t *testing.T, path string) (release func()) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	check(t, err)
	t.Cleanup(func() { f.Close() })
	eventually(t, "take a lease", func() error {
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		if errors.Is(err, unix.EINVAL) {
			thorough.Lacks(t, "this file system has no leases")
		}
		return err
	})
	return func() { f.Close() }
}

func TestHungConfigProvider(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	old, current := newPKI(t), newPKI(t)
	n := configure(t, "SSL", old.settings(old.issue("node", time.Hour)), "ssl.client.auth=required",
		"broker.heartbeat.interval.ms=100")
	n.Server = n.Start(t)
	values := file(t, "ms=12345678")
	release := hang(t, values)
	n.store(t, fileProvider, "log.retention.ms=${file:"+values+":ms}", clients+"ssl.truststore.location="+current.trust)
	tool(t, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", "t")
	n.WaitFor(t, "A config provider is not responding")
	valid := kgo.DialTLSConfig(old.config(current.issue("alice", time.Hour)))
	eventually(t, "a setting that needs no provider", func() error { return n.admits(t, valid) })
	retention := func() error {
		if out := tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--describe", "--all", "--topic", "t"); !strings.Contains(out, " retention.ms=12345678 ") {
			return errors.New("the topic has another retention.ms")
		}
		return nil
	}
	if retention() == nil {
		t.Fatal("the provider did not hang")
	}
	release()
	eventually(t, "the provider's value", retention)

	n.Stop(t)
	release = hang(t, values)
	n.Server = n.Launch(t)
	n.WaitFor(t, "A config provider is not responding")
	if strings.Contains(n.Log(), "Kafka Server started") {
		t.Error("the broker serves without its stored retention")
	}
	n.Stop(t)
	n.Server = n.Launch(t)
	n.WaitFor(t, "Staying fenced until the logs and settings are ready")
	release()
	n.WaitFor(t, "Kafka Server started")
	check(t, retention())
}
