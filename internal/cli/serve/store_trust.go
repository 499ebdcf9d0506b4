package serve

import (
	"crypto/x509"
	"log/slog"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// storeAuthorities returns the authorities of the JVM's trust store, by which Kafka's plugins verify
// an S3 server. It reads that store only on a broker that reaches S3 over HTTPS.
func storeAuthorities(cfg *config.Node, log *slog.Logger) ([]*x509.Certificate, error) {
	remote, _ := cfg.RemoteStorage() // the node reports invalid settings when it opens
	if remote == nil || remote.Dir != "" || strings.HasPrefix(remote.String("storage.s3.endpoint.url"), "http://") {
		return nil, nil
	}
	return certs.JVMAuthorities(log)
}
