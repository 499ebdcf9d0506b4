package beside

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/security/certs"
)

// UseTLS puts TLS on both listeners of the nodes that are added later, and on the clients. It returns
// a properties file for tools.
func (c *Cluster) UseTLS() (clientFile string, err error) {
	expiry := time.Now().AddDate(1, 0, 0)
	authority, err := certs.NewAuthority(expiry)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(c.Dir, "tls")
	if err != nil {
		return "", err
	}
	key, err := authority.Issue("node", expiry, "127.0.0.1", "localhost")
	keyStore, trustStore := filepath.Join(dir, "node.pem"), filepath.Join(dir, "ca.pem")
	client := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	client.RootCAs.AppendCertsFromPEM(authority.PEM)
	c.ClientOptions = append(c.ClientOptions, kgo.DialTLSConfig(client))
	c.Settings = append(c.Settings,
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL", "inter.broker.listener.name=PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+keyStore,
		"ssl.truststore.type=PEM", "ssl.truststore.location="+trustStore)
	clientFile = filepath.Join(dir, "client.properties")
	return clientFile, errors.Join(err, os.WriteFile(keyStore, key, 0o600), os.WriteFile(trustStore, authority.PEM, 0o600),
		os.WriteFile(clientFile, []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+trustStore+"\n"), 0o600))
}
