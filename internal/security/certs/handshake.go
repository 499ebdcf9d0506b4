package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

const defaultEngineFactory = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"

// baseConfig translates the protocols and the cipher suites.
func baseConfig(v config.View, log *slog.Logger) (*tls.Config, error) {
	if err := v.CheckClass("ssl.engine.factory.class", defaultEngineFactory); err != nil {
		return nil, err
	}
	protocols := v.List("ssl.enabled.protocols")
	if len(protocols) == 0 {
		protocols = []string{"TLSv1.2", "TLSv1.3"}
	}
	for _, name := range protocols {
		if name != "TLSv1.2" && name != "TLSv1.3" {
			log.Warn("An entry of ssl.enabled.protocols has no effect: Ottla has TLSv1.2 and TLSv1.3", "protocol", name)
		}
	}
	// Without resumption, each connection is verified against the current trust store.
	c := &tls.Config{MinVersion: tls.VersionTLS13, MaxVersion: tls.VersionTLS12, SessionTicketsDisabled: true}
	names := v.List("ssl.cipher.suites")
	var tls13 []uint16
	c.CipherSuites, tls13 = cipherSuites(names, log)
	if slices.Contains(protocols, "TLSv1.2") && (len(names) == 0 || len(c.CipherSuites) > 0) {
		c.MinVersion = tls.VersionTLS12
	}
	if slices.Contains(protocols, "TLSv1.3") && (len(names) == 0 || len(tls13) > 0) {
		c.MaxVersion = tls.VersionTLS13
		if len(names) > 0 && len(tls13) < 3 {
			log.Warn("ssl.cipher.suites cannot restrict TLSv1.3: AES-128-GCM, AES-256-GCM and ChaCha20-Poly1305 are all enabled")
		}
	}
	if c.MinVersion > c.MaxVersion {
		return nil, errors.New("ssl.enabled.protocols and ssl.cipher.suites leave no protocol with a cipher suite that Ottla has")
	}
	return c, nil
}

// cipherSuites looks up suites by their standard names, which Java and Go share.
func cipherSuites(names []string, log *slog.Logger) (tls12, tls13 []uint16) {
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range names {
		switch i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name }); {
		case i < 0 || strings.Contains(name, "RC4") || strings.Contains(name, "3DES"): // Java disables these too
			log.Warn("An entry of ssl.cipher.suites has no effect: Ottla does not have it", "suite", name)
		case slices.Contains(known[i].SupportedVersions, tls.VersionTLS13):
			tls13 = append(tls13, known[i].ID)
		default:
			tls12 = append(tls12, known[i].ID)
		}
	}
	return tls12, tls13
}

// Server returns the configuration for one inbound handshake. clientAuth is a value of
// ssl.client.auth.
func (s *Store) Server(clientAuth string) *tls.Config {
	m, c := s.fresh(), s.base.Clone()
	c.Certificates, c.ClientCAs = m.keys, m.roots
	switch strings.ToLower(clientAuth) {
	case "required":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c
}

// Client returns the configuration for one outbound handshake with a host.
func (s *Store) Client(host string) *tls.Config {
	m, c := s.fresh(), s.base.Clone()
	c.Certificates, c.ServerName = m.keys, host
	if s.settings.String("ssl.protocol") == "TLSv1.2" {
		c.MaxVersion = c.MinVersion
	}
	// VerifyConnection replaces Go's verification, which can neither skip the host name alone nor
	// fall back to the common name.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(state tls.ConnectionState) error {
		err := m.verifyServer(state.PeerCertificates)
		if err == nil && s.settings.String("ssl.endpoint.identification.algorithm") != "" {
			err = verifyHost(state.PeerCertificates[0], host)
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
	}
	return c
}

func (m *material) verifyServer(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the server sent no certificate")
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: m.roots, Intermediates: poolOf(chain[1:])})
	return err
}

// trusts verifies the certificates of other's key store against m's trust store.
func (m *material) trusts(other *material) error {
	for _, k := range other.keys {
		if err := m.verifyServer(chainOf(k)); err != nil {
			return fmt.Errorf("%s: %w", DistinguishedName(k.Leaf), err)
		}
	}
	return nil
}

// verifyHost follows Java: the common name counts if the certificate has no DNS names.
func verifyHost(leaf *x509.Certificate, host string) error {
	c := *leaf
	if len(c.DNSNames) == 0 {
		c.DNSNames = []string{c.Subject.CommonName}
	}
	return c.VerifyHostname(host)
}
