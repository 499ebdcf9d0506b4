package certs

import (
	"cmp"
	"log/slog"
	"os"

	"github.com/ottla-io/ottla/internal/config"
)

// jvmTrustStore is the Java system property that replaces the default authorities.
const jvmTrustStore = "javax.net.ssl.trustStore"

// withJVMTrustStore gives settings without a trust store the one of KAFKA_OPTS. As in Java, a
// missing file means the default authorities.
func withJVMTrustStore(v config.View, log *slog.Logger) config.View {
	path, _ := config.SystemProperty(jvmTrustStore)
	if path == "" || v.String("ssl.truststore.location")+v.String("ssl.truststore.certificates") != "" {
		return v
	}
	if _, err := os.Stat(path); err != nil {
		log.Warn("The trust store of KAFKA_OPTS is missing, so the system's authorities are trusted", "property", jvmTrustStore, "err", err)
		return v
	}
	password, _ := config.SystemProperty(jvmTrustStore + "Password")
	kind, _ := config.SystemProperty(jvmTrustStore + "Type")
	overrides := map[string]string{"ssl.truststore.location": path, "ssl.truststore.password": password, "ssl.truststore.type": cmp.Or(kind, "JKS")}
	return func(key string) string { return cmp.Or(overrides[key], v(key)) }
}

// VerifyOwn says why a node with the same trust store would reject this store's certificate. Java
// accepts some that Go rejects: those signed with SHA-1, and those of an expired authority.
func (s *Store) VerifyOwn() error {
	m := s.current.Load()
	return m.trusts(m)
}
