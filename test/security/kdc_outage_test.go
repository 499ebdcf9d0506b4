//go:build interop

package security

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/refresh"
	"github.com/ottla-io/ottla/internal/security/sasl"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func kerberosOptions(t *testing.T, keytab, name string, lease *refresh.Lease) sasl.Options {
	t.Helper()
	modules, err := sasl.LoginModules("jaas", `com.sun.security.auth.module.Krb5LoginModule required keyTab="`+keytab+`" principal="`+name+`@TEST";`)
	check(t, err)
	return sasl.Options{Mechanism: "GSSAPI", Modules: modules, Lease: lease, Log: slog.Default(), Settings: config.ClientView(map[string]string{
		"sasl.kerberos.service.name": "kafka", "sasl.kerberos.principal.to.local.rules": "DEFAULT", "sasl.login.retry.backoff.max.ms": "200",
	})}
}

// logInTo runs a whole exchange.
func logInTo(server sasl.Server, client sasl.Client, host string) (err error) {
	accept, next := server(), client(host)
	var message []byte
	for id := (*sasl.Identity)(nil); id == nil && err == nil; {
		if message, err = next(message); err == nil {
			message, id, err = accept(message)
		}
	}
	return err
}

func TestLoginsOutlastKDC(t *testing.T) {
	dir, kdc := startKDCProcess(t)
	group := refresh.NewGroup(slog.Default())
	defer group.Keep()
	server, err := sasl.NewServer(kerberosOptions(t, dir+"keytab", "kafka/localhost", nil))
	check(t, err)
	newClient := func(lease *refresh.Lease) sasl.Client {
		client, err := sasl.NewClient(kerberosOptions(t, dir+"keytab", "alice", lease))
		check(t, err)
		return client
	}
	client := newClient(group.NewLease())
	check(t, logInTo(server, client, "localhost"))

	// While the KDC hangs, only a login that needs a new ticket waits for it.
	check(t, kdc.Signal(syscall.SIGSTOP))
	other := make(chan error, 1)
	go func() { _, err := client("other")(nil); other <- err }()
	for waiting := true; waiting; {
		check(t, logInTo(server, newClient(group.NewLease()), "localhost"))
		select {
		case err := <-other:
			if waiting = false; err == nil || !group.Statuses()[0].Failing {
				t.Fatalf("a hung KDC: %v, %+v", err, group.Statuses())
			}
		case <-time.After(100 * time.Millisecond):
		}
	}

	// It refuses the unknown service, and later has it.
	check(t, kdc.Signal(syscall.SIGCONT))
	eventually(t, "the KDC refuses", func() error {
		if _, err := client("other")(nil); !strings.Contains(err.Error(), "KDC_ERR_S_PRINCIPAL_UNKNOWN") {
			return err
		}
		return nil
	})
	check(t, logInTo(server, client, "localhost"))
	shell(t, "kadmin.local addprinc -randkey kafka/other")
	eventually(t, "the KDC issues the ticket", func() error { _, err := client("other")(nil); return err })
	if status := group.Statuses()[0]; status.Failing || status.Failures < 2 {
		t.Errorf("after the outage: %+v", status)
	}
}

func TestKeytabWithAnotherKeyVersion(t *testing.T) {
	startKDC(t)
	dir := shell(t, `for p in kafka/localhost alice; do
		kadmin.local cpw -pw $P $p
		printf 'addent -password -p %s -k 1 -e aes256-cts-hmac-sha1-96\n%s\nwkt keytab\n' $p $P | ktutil
	done`)
	if !strings.Contains(servertest.Run(t, "", "/usr/sbin/kadmin.local", "getprinc", "alice"), "vno 3") {
		t.Fatal("the KDC is not at version 3")
	}
	server, err := sasl.NewServer(kerberosOptions(t, dir+"keytab", "kafka/localhost", nil))
	check(t, err)
	client, err := sasl.NewClient(kerberosOptions(t, dir+"keytab", "alice", nil))
	check(t, err)
	check(t, logInTo(server, client, "localhost"))
}
