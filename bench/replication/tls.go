package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/security/certs"
)

// newCertificates returns the settings that put TLS on both listeners, and the configuration of their clients.
func newCertificates(dir string) (settings []string, client *tls.Config, err error) {
	expiry := time.Now().Add(24 * time.Hour)
	authority, err := certs.NewAuthority(expiry)
	if err != nil {
		return nil, nil, err
	}
	if dir, err = os.MkdirTemp(dir, "tls"); err != nil {
		return nil, nil, err
	}
	key, err := authority.Issue("node", expiry, "127.0.0.1", "localhost")
	keyStore, trustStore := filepath.Join(dir, "node.pem"), filepath.Join(dir, "ca.pem")
	client = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	client.RootCAs.AppendCertsFromPEM(authority.PEM)
	return []string{
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL", "inter.broker.listener.name=PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + keyStore,
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + trustStore,
	}, client, errors.Join(err, os.WriteFile(keyStore, key, 0o600), os.WriteFile(trustStore, authority.PEM, 0o600))
}
