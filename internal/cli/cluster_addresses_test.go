package cli

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func wantClusterRefused(t *testing.T, want string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a cluster that starts by mistake ends at once
	var errs strings.Builder
	code := run(ctx, clusterLine(args), nil, io.Discard, &errs)
	if code == 0 || !strings.Contains(errs.String(), want) {
		t.Errorf("%s: exit %d with %q, want %q", args, code, &errs, want)
	}
}

func TestClusterServesBothAddressesOfLocalhost(t *testing.T) {
	t.Parallel()
	probe, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		thorough.Lacks(t, "this machine has no IPv6 loopback: %v", err)
	}
	probe.Close()
	c := startCluster(t, "--brokers=1", "--controllers=0", "--topic=orders")
	if got := ottla(t, "topics", "--list", "--bootstrap-server", strings.Replace(c.bootstrap, "127.0.0.1", "[::1]", 1)); got != "orders\n" {
		t.Errorf("topics: %q", got)
	}
}

func TestClusterAppliesOrRefusesTheFlagsOfASecondRun(t *testing.T) {
	t.Parallel()
	same := []string{"--brokers=1", "--controllers=0", "--data=" + t.TempDir()}
	first := startCluster(t, append(same, "--override=num.partitions=2", "--topic=old")...)
	first.stop()
	_, port, _ := net.SplitHostPort(first.bootstrap)
	wantClusterRefused(t, "has the port "+port+", not 9", append(same, "--port=9")...)
	wantClusterRefused(t, "has no listener for localhost", append(same, "--host=localhost")...)

	second := startCluster(t, append(same, "--port="+port, "--override=ottla.console.listener=",
		"--override=num.partitions=4", "--topic=new", "--topic=old:3")...)
	if got := ottla(t, "topics", "--describe", "--topic=new", "--bootstrap-server", second.bootstrap); !strings.Contains(got, "PartitionCount: 4") {
		t.Errorf("the override has no effect:\n%s", got)
	}
	second.end()
	second.end = nil
	<-second.code
	if got := second.errors.String(); !strings.Contains(got, "WARN An existing topic differs from --topic") {
		t.Errorf("the log has no warning about the topic:\n%s", got)
	}
}

func TestClusterAdvertisesItsHostOnASecondListener(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startCluster(t, "--brokers=2", "--controllers=0", "--secure", "--data", dir, "--host=localhost", "--bind=127.0.0.1")
	_, remote, _ := strings.Cut(c.lines[3], "Containers and other machines connect to ")
	for host, bootstrap := range map[string]string{"localhost": remote, "127.0.0.1": c.bootstrap} {
		got := ottla(t, "cluster", "list-endpoints", "--include-fenced-brokers", "--bootstrap-server", bootstrap,
			"--command-config", filepath.Join(dir, "client.properties"))
		if strings.Count(got, host) != 2 {
			t.Errorf("the brokers behind %s are not both on %s:\n%s", bootstrap, host, got)
		}
	}
}

func TestOpenClusterSaysSoAndReadsNoFileForAClient(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "--brokers=1", "--controllers=0", "--host=localhost", "--bind=127.0.0.1")
	if greeting := strings.Join(c.lines, "\n"); !strings.Contains(greeting, "Anybody who can reach 127.0.0.1 can read") {
		t.Errorf("the greeting hides that the cluster is open:\n%s", greeting)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "key"), []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	provider := "config.providers=d,config.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	for settings, refusal := range map[string]string{
		provider: "would let clients read the files",
		provider + ",log.cleaner.threads=${d:" + dir + ":key}": "log.cleaner.threads",
	} {
		var out strings.Builder
		args := []string{"ottla", "configs", "--bootstrap-server", c.bootstrap, "--alter", "--broker", "1", "--add-config-file", filepath.Join(dir, "change")}
		if err := os.WriteFile(args[len(args)-1], []byte(strings.ReplaceAll(settings, ",", "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		code := run(t.Context(), args, strings.NewReader(""), &out, &out)
		if code == 0 || !strings.Contains(out.String(), refusal) || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%s: exit code %d, want a refusal with %q:\n%s", settings, code, refusal, &out)
		}
	}
}

func TestClusterDoesNotBlockTheListenersOfASingleNode(t *testing.T) {
	t.Parallel()
	addrs, err := real.FreeAddrs(2)
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(addrs[0])
	c := startCluster(t, "--brokers=1", "--controllers=0", "--port", port, "--topic=orders", "--override=ottla.console.listener=",
		"--override=listeners=PLAINTEXT://localhost:"+port+",CONTROLLER://"+addrs[1])
	if c.bootstrap != "localhost:"+port {
		t.Errorf("clients connect to %s", c.bootstrap)
	}
}

func TestClusterRefusesAddressesThatCannotWork(t *testing.T) {
	t.Parallel()
	wantClusterRefused(t, "serve containers with --host", "--override=listeners=PLAINTEXT://localhost:9092")
	wantClusterRefused(t, "each node needs its own value", "--override=advertised.listeners=PLAINTEXT://localhost:9092")
	wantClusterRefused(t, "with --data", "--override=log.dirs="+t.TempDir())
	wantClusterRefused(t, "clients cannot connect", "--host=0.0.0.0", "--bind=127.0.0.1")
	wantClusterRefused(t, "without a port", "--host=localhost:9092", "--bind=127.0.0.1")
	wantClusterRefused(t, "--bind needs --host", "--bind=127.0.0.1")
	wantClusterRefused(t, "give an IP address", "--host=localhost", "--bind=localhost")
}
