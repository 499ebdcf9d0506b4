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
func baseConfig(v config.View, log *slog.Logger) (_ *tls.Config, tls13 []uint16, _ error) {
	if err := v.CheckClass("ssl.engine.factory.class", defaultEngineFactory); err != nil {
		return nil, nil, err
	}
	if name := v.String("ssl.trustmanager.algorithm"); !slices.Contains([]string{"", "PKIX", "SUNPKIX", "X509", "X.509", "SUNX509"}, strings.ToUpper(name)) {
		return nil, nil, fmt.Errorf("ssl.trustmanager.algorithm is %s: Ottla verifies certificates only as PKIX does", name)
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
	c.CipherSuites, tls13 = cipherSuites(names, log)
	if slices.Contains(protocols, "TLSv1.2") && (len(names) == 0 || len(c.CipherSuites) > 0) {
		c.MinVersion = tls.VersionTLS12
	}
	if slices.Contains(protocols, "TLSv1.3") && (len(names) == 0 || len(tls13) > 0) {
		c.MaxVersion = tls.VersionTLS13
	}
	if c.MinVersion > c.MaxVersion {
		return nil, nil, errors.New("ssl.enabled.protocols and ssl.cipher.suites leave no protocol with a cipher suite that Ottla has")
	}
	return c, tls13, nil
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

// CheckServer says why a listener cannot use the store. clientAuth is a value of ssl.client.auth.
func (s *Store) CheckServer(clientAuth string) error {
	switch {
	case !slices.Contains([]string{"", "none", "requested", "required"}, strings.ToLower(clientAuth)):
		return fmt.Errorf("ssl.client.auth is %q: it must be required, requested or none", clientAuth)
	case s.servesTLS13():
	case s.base.MinVersion == tls.VersionTLS13:
		return errors.New("Ottla cannot serve TLSv1.3 without TLS_AES_128_GCM_SHA256: add it, or a TLSv1.2 suite, to ssl.cipher.suites")
	case s.base.MaxVersion == tls.VersionTLS13:
		s.log.Warn("TLSv1.3 is disabled, because ssl.cipher.suites lacks TLS_AES_128_GCM_SHA256")
	}
	return nil
}

// servesTLS13 reports whether the TLSv1.3 suite that Go picks for most clients is allowed.
func (s *Store) servesTLS13() bool {
	return len(s.tls13Suites) == 0 || slices.Contains(s.tls13Suites, tls.TLS_AES_128_GCM_SHA256)
}

func (s *Store) checkSuite(state tls.ConnectionState) error {
	if state.Version == tls.VersionTLS13 && len(s.tls13Suites) > 0 && !slices.Contains(s.tls13Suites, state.CipherSuite) {
		return fmt.Errorf("the handshake chose %s, which ssl.cipher.suites does not have", tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// Server returns the configuration for one inbound handshake. A connection has PeerCertificates
// only if they are verified.
func (s *Store) Server(clientAuth string) *tls.Config {
	m, c := s.fresh(), s.base.Clone()
	c.Certificates, c.ClientCAs = m.keys, m.roots
	if !s.servesTLS13() {
		c.MaxVersion = tls.VersionTLS12
	}
	switch strings.ToLower(clientAuth) {
	case "", "none":
	case "requested":
		c.ClientAuth = tls.RequestClientCert
	default:
		c.ClientAuth = tls.RequireAnyClientCert
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if err := s.checkSuite(state); err != nil || len(state.PeerCertificates) == 0 {
			return err
		}
		if m.roots == nil {
			return errNoTrustStore
		}
		if err := m.verify(state.PeerCertificates, x509.ExtKeyUsageClientAuth); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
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
		if err := s.checkSuite(state); err != nil {
			return &SuiteError{err, c}
		}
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

// SuiteError ends an outbound handshake in which the server has chosen a TLSv1.3 suite that
// ssl.cipher.suites lacks. Go always offers all three of them.
type SuiteError struct {
	cause  error
	config *tls.Config
}

func (e *SuiteError) Error() string {
	return e.cause.Error() + "; add that suite, or allow TLSv1.2 with a suite that the server has"
}

// Fallback returns the configuration for a second connection, which offers only the listed TLSv1.2
// suites. It is nil if the settings allow none.
func (e *SuiteError) Fallback() *tls.Config {
	if e.config.MinVersion > tls.VersionTLS12 {
		return nil
	}
	c := e.config.Clone()
	c.MaxVersion = tls.VersionTLS12
	return c
}

func (m *material) verifyServer(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the server sent no certificate")
	}
	return m.verify(chain, x509.ExtKeyUsageServerAuth)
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
