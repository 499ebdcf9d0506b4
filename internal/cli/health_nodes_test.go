package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// selfSigned writes a PEM keystore for 127.0.0.1, and the truststore for it.
func selfSigned(t *testing.T, expires time.Time) (keystore, truststore string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	needs(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Unix(1_500_000_000, 0), NotAfter: expires, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	needs(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	needs(t, err)
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return settingsFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))+certificate), settingsFile(t, certificate)
}

func TestHealthNamesAnExpiredCertificate(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	keystore, _ := selfSigned(t, time.Unix(1_600_000_000, 0))
	n := servertest.New(t, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,APPS:SSL",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+keystore)
	secured := fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	advertise(t, n, secured, secured)
	launchNode(t, n, "-t one --standalone")
	awaitResult(t, "health --wait 1m -b "+n.Bootstrap, 0, `^Healthy; a certificate has expired.*FAILING: A certificate of node 1 has expired.*keystore of listener APPS expired at 2020-09-13`)
	if conn, err := tls.Dial("tcp", secured, nil); err == nil {
		conn.Close()
		t.Fatal("a client accepts the certificate")
	}
	awaitResult(t, "health -b "+n.Bootstrap, 0, `its TLS handshake fails.*listener APPS expired at 2020-09-13`)
}

func TestControllersAreCheckedWithoutTheirLogin(t *testing.T) {
	t.Parallel()
	keystore, truststore := selfSigned(t, time.Now().Add(time.Hour))
	controllers, brokers := servertest.Nodes(t, 1, 1, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
		"listener.name.controller.ssl.client.auth=required",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+keystore, "ssl.truststore.type=PEM", "ssl.truststore.location="+truststore)
	controller := launchNode(t, controllers[0], "-t one --standalone")
	launchNode(t, brokers[0], "-t one --no-initial-controllers").WaitFor(t, servertest.Started)
	at := " -b " + brokers[0].Bootstrap
	requireResult(t, "topics --create --topic t"+at, 0, "Created")
	awaitResult(t, "explain partition t-0"+at, 0, `without the metadata log: the controllers' listener needs settings with security.protocol=SSL`)
	out := awaitResult(t, "health"+at, 0, `^Healthy; a certificate expires soon: .*RISK: A certificate of node 101 .*keystore of listener CONTROLLER.* on nodes 1,101`)
	if strings.Contains(out, "refused") || strings.Contains(out, "Not checked") || strings.Contains(controller.Log(), "handshake") {
		t.Errorf("the tools have left a trace, or a gap:\n%s\n%s", out, controller.Log())
	}
}

func TestHealthNamesAnUnusableRemoteMetadataTopic(t *testing.T) {
	t.Parallel()
	const key = "rlmm.config.remote.log.metadata.topic.num.partitions"
	n := servertest.New(t, "remote.log.storage.system.enable=true", "ottla.remote.storage.url=file://"+t.TempDir(), key+"=2")
	server := launchNode(t, n, "-t one --standalone")
	server.WaitFor(t, servertest.Started)
	at := " -b " + n.Bootstrap
	requireResult(t, "topics --create --if-not-exists --topic __remote_log_metadata --partitions 2 --replication-factor 1"+at, 0, "")
	for _, c := range []struct {
		partitions string
		code       int
		want       string
	}{{"3", 1, `OUTAGE: Brokers cannot use __remote_log_metadata.*it has 2 partitions, but ` + key + ` is 3`}, {"2", 0, `^Healthy`}} {
		server.Stop(t)
		n.Set(t, key+"="+c.partitions)
		server = launchNode(t, n, "")
		awaitResult(t, "health"+at, c.code, c.want)
	}
}
