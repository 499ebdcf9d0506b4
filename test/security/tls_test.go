package security

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	p, other := newPKI(t), newPKI(t)
	n := start(t, "SSL", p.settings(p.issue("node", time.Hour)), clients+"ssl.client.auth=required",
		"ssl.principal.mapping.rules=RULE:^CN=(A.*)$/$1/L", "ssl.enabled.protocols=TLSv1.3")
	alice := p.issue("Alice", time.Hour)
	n.accepts(t, "alice", kgo.DialTLSConfig(p.config(alice)))
	n.refuses(t, "didn't provide a certificate", kgo.DialTLSConfig(p.config()))
	n.refuses(t, "unknown authority", kgo.DialTLSConfig(p.config(other.issue("Alice", time.Hour))))
	n.refuses(t, "has expired", kgo.DialTLSConfig(p.config(p.issue("Alice", -time.Hour))))
	n.refuses(t, "matches CN=Bob", kgo.DialTLSConfig(p.config(p.issue("Bob", time.Hour))))
	n.refuses(t, "does not look like a TLS handshake")
	long := p.config(alice)
	long.Certificates[0].Certificate = slices.Repeat(long.Certificates[0].Certificate, 300)
	n.refuses(t, "more than 48 KiB", kgo.DialTLSConfig(long))
	old := p.config(alice)
	old.MaxVersion = tls.VersionTLS12
	n.refuses(t, "unsupported versions", kgo.DialTLSConfig(old))

	tool(t, n.listTopics(t, "security.protocol=SSL", p.settings(alice))...)
	toolFails(t, "unknown authority", n.listTopics(t, "security.protocol=SSL", other.settings(alice), "ssl.endpoint.identification.algorithm=")...)
}

// The certificate is inline, on one line, and has a common name but no alternative names.
func TestHostnameVerification(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	store, err := p.authority.Issue("localhost", time.Now().Add(time.Hour))
	check(t, err)
	inline := strings.ReplaceAll(string(store), "\n", " \\\n") + "\n"
	n := start(t, "SSL", "ssl.keystore.type=PEM", "ssl.keystore.key="+inline, "ssl.keystore.certificate.chain="+inline)
	client := "security.protocol=SSL\n" + p.settings("")
	tool(t, n.listTopics(t, client)...)
	n.addr = strings.Replace(n.addr, "localhost", "127.0.0.1", 1)
	toolFails(t, "cannot validate certificate for 127.0.0.1", n.listTopics(t, client)...)
	tool(t, n.listTopics(t, client, "ssl.endpoint.identification.algorithm=")...)
}

func TestCertificateRotation(t *testing.T) {
	t.Parallel()
	p, metrics := newPKI(t), fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	path := p.issue("node", time.Hour)
	n := start(t, "SSL", p.settings(path), "ottla.http.listener="+metrics)
	tool(t, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", loadTopic)
	load := startLoad(t, n.addr, kgo.DialTLSConfig(p.config()))
	serves := func(hours time.Duration) error {
		c, err := tls.Dial("tcp", n.addr, p.config())
		check(t, err) // no handshake fails during a rotation
		defer c.Close()
		if left := time.Until(c.ConnectionState().PeerCertificates[0].NotAfter).Round(time.Hour); left != hours*time.Hour {
			return fmt.Errorf("the certificate expires in %v", left)
		}
		return nil
	}
	alter := func(path string) []string {
		return []string{"configs", "--bootstrap-server", n.Bootstrap, "--broker", "1", "--alter", "--add-config", clients + "ssl.keystore.location=" + path}
	}
	check(t, os.Rename(p.issue("node", 2*time.Hour), path))
	eventually(t, "a replaced file", func() error { return serves(2) })
	toolFails(t, "ssl.allow.dn.changes", alter(p.issue("another", time.Hour))...)
	toolFails(t, "no PEM block", alter(file(t, "garbage"))...)
	path = p.issue("node", 3*time.Hour)
	tool(t, alter(path)...)
	eventually(t, "a changed setting", func() error { return serves(3) })
	check(t, os.Truncate(path, 300))
	tool(t, alter(path)...)
	n.WaitFor(t, "the previous certificates stay")
	check(t, serves(3))
	if load.verify(); load.failedReads.Load() > 0 {
		t.Errorf("%d requests failed", load.failedReads.Load())
	}
	resp, err := http.Get("http://" + metrics + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); !strings.Contains(string(text), `ottla_certificate_expiry_timestamp_seconds{listener="CLIENTS",store="keystore"}`) {
		t.Error("the metrics lack the expiry")
	}
}

func TestStalledHandshakes(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	for protocol, logged := range map[string]string{"SSL": "deadline exceeded", "SASL_PLAINTEXT": "authentication timed out"} {
		n := start(t, protocol, p.settings(p.issue("node", time.Hour)), passwordSettings, "socket.connection.setup.timeout.max.ms=200")
		c, err := net.Dial("tcp", n.addr)
		check(t, err)
		check(t, c.SetDeadline(time.Now().Add(patience)))
		_, err = io.ReadAll(c)
		check(t, err)
		check(t, c.Close())
		n.WaitFor(t, logged)
	}
}

func TestControllersProbeIsNoFailedLogin(t *testing.T) {
	t.Parallel()
	p, m := newPKI(t), newMetrics(t)
	n := start(t, "SSL", p.settings(p.issue("node", time.Hour)), m.setting())
	const probe = "controller-probe" // as the controllers of every release name it
	for _, id := range []string{probe, probe, probe, "console-producer"} {
		c, err := net.Dial("tcp", n.addr)
		check(t, err)
		check(t, c.SetDeadline(time.Now().Add(patience)))
		_, err = c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0))
		check(t, err)
		response, err := io.ReadAll(c)
		check(t, err)
		check(t, c.Close())
		if len(response) > 0 {
			t.Errorf("%s got the response %q without TLS", id, response)
		}
	}
	n.WaitFor(t, "the client does not use TLS")
	if failed := m.value("kafka_server_socketservermetrics_failed_authentication_total"); failed != 1 {
		t.Errorf("the node counts %v failed logins, want only the producer's", failed)
	}
}

func TestSettingsThatStopTheStart(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := configure(t, "SASL_SSL", p.settings(p.issue("node", time.Hour)), passwordSettings)
	for setting, text := range map[string]string{
		"principal.builder.class=a.Builder":                            "principal.builder.class is a.Builder",
		"ssl.engine.factory.class=a.Engine":                            "a.Engine",
		clients + "plain.sasl.server.callback.handler.class=a.Handler": "a.Handler",
		clients + "plain.sasl.jaas.config=a.Module required;":          "a.Module",
		clients + "plain." + plainModule + ` password="` + secret:      "line 1, column",
		"sasl.enabled.mechanisms=GSSAPI":                               "listener.name.clients.gssapi.sasl.jaas.config",
		"ssl.keystore.location=":                                       "TLS needs a certificate",
		"ssl.keystore.type=JKS":                                        "it is a PEM file",
		"ssl.truststore.location=" + file(t):                           "no PEM block",
		"ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_128_GCM_SHA256":        "leave no protocol",
		"ssl.principal.mapping.rules=RULE:(?=x)/y/":                    "ssl.principal.mapping.rules",
	} {
		toolFails(t, text, "server", n.Properties, "--override", setting)
	}
}

func TestUntrustedOwnCertificateIsReported(t *testing.T) {
	t.Parallel()
	n := configure(t, "SSL", newPKI(t).settings(newPKI(t).issue("node", time.Hour)), "inter.broker.listener.name=CLIENTS")
	n.Launch(t).WaitFor(t, "WARN Nodes with this trust store will reject this node's certificate")
}

// The broker resolves the placeholders of a dynamic setting. The tool must not store the secret.
func TestAddConfigFileKeepsPlaceholders(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := start(t, "SSL", p.settings(p.issue("node", time.Hour)))
	placeholder := "${file:" + file(t, "password="+secret) + ":password}"
	tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--broker", "1", "--alter", "--add-config-file", file(t, "config.providers=file",
		"config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider", clients+"ssl.key.password="+placeholder))
	log, err := os.ReadFile(n.Data + "/__cluster_metadata-0/00000000000000000000.log")
	check(t, err)
	if strings.Contains(string(log), secret) || !strings.Contains(string(log), placeholder) {
		t.Error("the metadata log has the secret instead of the placeholder")
	}
}
