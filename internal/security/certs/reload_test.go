package certs

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

// reloadFixture is a store whose files a test replaces. Certificates differ in their expiry.
type reloadFixture struct {
	*Store
	t                    *testing.T
	start                time.Time
	authority            *Authority
	keyStore, trustStore string
}

func newReloadFixture(t *testing.T) *reloadFixture {
	t.Helper()
	dir := t.TempDir()
	f := &reloadFixture{t: t, start: time.Now().Truncate(time.Second), keyStore: filepath.Join(dir, "node"), trustStore: filepath.Join(dir, "ca")}
	var err error
	f.authority, err = NewAuthority(f.start.Add(24 * time.Hour))
	f.check(err)
	f.check(os.WriteFile(f.trustStore, f.authority.PEM, 0o600))
	f.issue(f.authority, -time.Hour, time.Hour)
	f.Store = f.open()
	return f
}

func (f *reloadFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *reloadFixture) open() *Store {
	s, err := Open(config.ClientView(map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": f.keyStore, "ssl.truststore.type": "PEM", "ssl.truststore.location": f.trustStore,
	}), slog.New(slog.DiscardHandler))
	f.check(err)
	return s
}

func (f *reloadFixture) issue(a *Authority, from, to time.Duration) {
	template := &x509.Certificate{NotBefore: f.start.Add(from), NotAfter: f.start.Add(to)}
	template.Subject.CommonName = "node"
	signed, err := x509.CreateCertificate(rand.Reader, template, a.certificate, a.key.Public(), a.key)
	f.check(err)
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	f.check(err)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})...)
	f.check(os.WriteFile(f.keyStore, text, 0o600))
}

// serves refreshes the store at some time, and checks the expiry of the certificate in use.
func (f *reloadFixture) serves(at, expiry time.Duration) {
	f.t.Helper()
	f.refresh(f.start.Add(at))
	if got := f.current.Load().keys[0].Leaf.NotAfter.Sub(f.start); got != expiry {
		f.t.Errorf("the certificate in use expires after %v, want %v", got, expiry)
	}
}

func TestExpiredReplacementIsRefused(t *testing.T) {
	f := newReloadFixture(t)
	f.issue(f.authority, -2*time.Hour, -time.Hour)
	if f.CheckSuccessor(f.open(), false) == nil {
		t.Error("a config change to an expired certificate is accepted")
	}
	f.serves(0, time.Hour)
}

func TestReplacementWaitsUntilItIsValid(t *testing.T) {
	f := newReloadFixture(t)
	f.issue(f.authority, time.Minute, 2*time.Hour)
	f.serves(0, time.Hour)
	f.serves(time.Minute, 2*time.Hour)
}

func TestReplacementFromAnotherAuthority(t *testing.T) {
	clients, nodes := newReloadFixture(t), newReloadFixture(t)
	clients.issue(nodes.authority, 0, 2*time.Hour)
	clients.serves(0, 2*time.Hour)

	nodes.BetweenNodes = true
	nodes.issue(clients.authority, -time.Hour, 2*time.Hour)
	nodes.serves(0, time.Hour)
	nodes.check(os.WriteFile(nodes.trustStore, clients.authority.PEM, 0o600))
	nodes.serves(0, 2*time.Hour)
}

// The certificate is from openssl req -x509 -set_serial -5.
func TestNegativeSerialNumber(t *testing.T) {
	trusted, err := loadTrustStore(config.ClientView(map[string]string{"ssl.truststore.type": "PEM", "ssl.truststore.location": "testdata/negative_serial.pem"}), slog.Default())
	if err != nil || trusted[0].SerialNumber.Int64() != -5 {
		t.Errorf("got %v, %v", trusted, err)
	}
}
