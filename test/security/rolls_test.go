package security

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// rsaAuthority returns the certificate of a new CA, and the path of a key store that it has issued.
func rsaAuthority(t *testing.T) (authority, keyStore string) {
	encode := func(kind string, der []byte, err error) string {
		check(t, err)
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	rootKey, rootErr := rsa.GenerateKey(rand.Reader, 2048)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, errors.Join(rootErr, err))
	from, to := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	root := &x509.Certificate{Subject: pkix.Name{CommonName: "next"}, NotBefore: from, NotAfter: to, IsCA: true, BasicConstraintsValid: true}
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "node"}, NotBefore: from, NotAfter: to, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	rootDER, rootErr := x509.CreateCertificate(rand.Reader, root, root, rootKey.Public(), rootKey)
	leafDER, leafErr := x509.CreateCertificate(rand.Reader, leaf, root, key.Public(), rootKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	return encode("CERTIFICATE", rootDER, rootErr), file(t, encode("PRIVATE KEY", keyDER, keyErr)+encode("CERTIFICATE", leafDER, leafErr))
}

func TestSecurityRolls(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	rollSecurity(t, (*servertest.Cluster).Launch)
}

// rollSecurity changes one security setting after the other, node by node, under acks=all writes.
// launchSecond runs the second node, which so meets peers with older and with newer settings.
func rollSecurity(t *testing.T, launchSecond func(*servertest.Cluster, testing.TB) *servertest.Server) {
	const brokers, tls12Suite = "listener.name.plaintext.", ",TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	p := newPKI(t)
	nextCA, nextKeys := rsaAuthority(t)
	stores := p.settings(p.issue("node", time.Hour))
	nodes := servertest.Combined(t, 3, stores, "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SSL",
		"inter.broker.listener.name=PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
		brokers+"scram-sha-512."+scramModule+aliceLogin+";", "broker.heartbeat.interval.ms=500")
	launch := func(n *servertest.Cluster, t testing.TB) *servertest.Server {
		if n == nodes[1] {
			return launchSecond(n, t)
		}
		return n.Launch(t)
	}
	client := []string{"security.protocol=SASL_SSL", stores, "sasl.mechanism=SCRAM-SHA-512", scramModule + aliceLogin + ";"}
	servers := launchAll(t, nodes, file(t, client...), 3, launch)
	destination := servertest.New(t)
	tool(t, "storage", "format", "--standalone", "-t", "BBBBBBBBBBBBBBBBBBBBBQ", "-c", destination.Properties)
	destination.Start(t)
	producer := p.config(nextKeys)
	producer.RootCAs.AppendCertsFromPEM([]byte(nextCA))
	load := startLoad(t, nodes[0].Bootstrap, kgo.DialTLSConfig(producer), kgo.SASL(alice.AsSha512Mechanism()), throughStops)
	for _, step := range []struct{ name, both, nodes string }{
		{name: "client authentication", nodes: "ssl.client.auth=required"},
		{name: "trust a new CA", both: "ssl.truststore.location=" + file(t, string(p.authority.PEM)+nextCA)},
		{name: "RSA keys of the new CA", both: "ssl.keystore.location=" + nextKeys, nodes: brokers + "ssl.client.auth=required"},
		{name: "distrust the old CA", both: "ssl.truststore.location=" + file(t, nextCA)},
		{name: "only AES-256", both: "ssl.cipher.suites=TLS_AES_256_GCM_SHA384" + tls12Suite},
		{name: "only TLSv1.2", both: "ssl.cipher.suites=\nssl.enabled.protocols=TLSv1.2"},
		{
			name: "both protocols, and a second mechanism", both: "ssl.enabled.protocols=TLSv1.2,TLSv1.3",
			nodes: "sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN\n" + brokers + "plain." + plainModule + aliceLogin + fmt.Sprintf(" user_alice=%q;", secret),
		},
		{name: "only AES-128 under TLSv1.3", both: "ssl.cipher.suites=TLS_AES_128_GCM_SHA256" + tls12Suite},
		{name: "only TLSv1.3", both: "ssl.enabled.protocols=TLSv1.3"},
		{name: "the mechanism between brokers", nodes: "sasl.mechanism.inter.broker.protocol=PLAIN"},
	} {
		client = append(client, step.both)
		properties := file(t, client...)
		for i, n := range nodes {
			t.Logf("%s: node %d, after %d records", step.name, n.ID, load.acked.Load())
			servers[i].Stop(t)
			load.advance(5)
			n.Set(t, step.both, step.nodes)
			servers[i] = launch(n, t)
			servers[i].WaitFor(t, servertest.Started)
			peer := nodes[(i+1)%len(nodes)].Bootstrap
			eventually(t, "all replicas are in sync", func() error {
				if out := tool(t, "topics", "--describe", "--bootstrap-server", peer, "--command-config", properties); !threeInSync.MatchString(out) {
					return errors.New(out)
				}
				return nil
			})
			load.advance(5)
			tool(t, "mirror", "create", "--dry-run", "--mirror", "m", "--topics", loadTopic, "--source", peer, "--source-config", properties,
				"--bootstrap-server", destination.Bootstrap)
		}
	}
	load.verify()
}

var threeInSync = regexp.MustCompile(`Isr: \d,\d,\d`)
