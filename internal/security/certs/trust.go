package certs

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/ottla-io/ottla/internal/config"
)

// jvmTrustStore is the Java system property that replaces the default authorities.
const jvmTrustStore = "javax.net.ssl.trustStore"

// withJVMTrustStore gives settings without a trust store the one of KAFKA_OPTS. For a missing
// file Java would trust every public authority instead.
func withJVMTrustStore(v config.View) (config.View, error) {
	path, _ := config.SystemProperty(jvmTrustStore)
	if path == "" || v.String("ssl.truststore.location")+v.String("ssl.truststore.certificates") != "" {
		return v, nil
	}
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("-D%s in KAFKA_OPTS: %w", jvmTrustStore, err)
	}
	password, _ := config.SystemProperty(jvmTrustStore + "Password")
	kind, _ := config.SystemProperty(jvmTrustStore + "Type")
	overrides := map[string]string{"ssl.truststore.location": path, "ssl.truststore.password": password, "ssl.truststore.type": cmp.Or(kind, "JKS")}
	return func(key string) string { return cmp.Or(overrides[key], v(key)) }, nil
}

// errNoTrustStore is why a listener without a trust store accepts no client certificate. Java would
// accept those of all public authorities, which anybody can get.
var errNoTrustStore = errors.New("ssl.client.auth asks for client certificates, but no trust store says whose to accept. " +
	"Set ssl.truststore.location to a file with the authorities of your clients")

// RequireTrustStore fails unless the settings or KAFKA_OPTS name a trust store, which a server needs
// to verify client certificates.
func RequireTrustStore(v config.View) error {
	path, _ := config.SystemProperty(jvmTrustStore)
	if path+v.String("ssl.truststore.location")+v.String("ssl.truststore.certificates") == "" {
		return errNoTrustStore
	}
	return nil
}

// JVMAuthorities returns the certificates of the trust store that KAFKA_OPTS names, if it names one.
func JVMAuthorities(log *slog.Logger) ([]*x509.Certificate, error) {
	v, err := withJVMTrustStore(config.ClientView(nil))
	if err != nil {
		return nil, err
	}
	trusted, err := loadTrustStore(v, log)
	if err != nil {
		return nil, fmt.Errorf("-D%s in KAFKA_OPTS: %w", jvmTrustStore, err)
	}
	return trusted, nil
}

// Verify says why a client with this store would reject the certificate of a server.
func (s *Store) Verify(server *Store) error { return s.current.Load().trusts(server.current.Load()) }

// VerifyOwn says why a node with the same trust store would reject this store's certificate. Java
// accepts some that Go rejects: those signed with SHA-1, and those of an expired authority.
func (s *Store) VerifyOwn() error {
	m := s.current.Load()
	return m.trusts(m)
}
