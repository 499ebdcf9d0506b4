package certs

import (
	"log/slog"
	"os"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/ottla-io/ottla/internal/config"
)

func TestJVMTrustStore(t *testing.T) {
	f := newReloadFixture(t)
	for password, encoder := range map[string]*pkcs12.Encoder{"changeit": pkcs12.Modern, "": pkcs12.Passwordless} {
		data, err := encoder.EncodeTrustStore(f.current.Load().trusted, password)
		f.check(err)
		f.check(os.WriteFile(f.trustStore, data, 0o600))
		t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStorePassword=changeit -Djavax.net.ssl.trustStore="+f.trustStore)
		s, err := Open(config.ClientView(map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": f.keyStore}), slog.New(slog.DiscardHandler))
		f.check(err)
		f.check(s.VerifyOwn())
	}
	if err := newReloadFixture(t).VerifyOwn(); err != nil {
		t.Errorf("ssl.truststore.location does not take precedence: %v", err)
	}
}
