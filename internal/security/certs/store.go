package certs

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

// refreshInterval is how often, at most, a handshake looks whether the files were replaced.
const refreshInterval = time.Second

// Store is the TLS configuration of a listener or a client. It follows its files when they are
// replaced; open connections are not affected. Any goroutine may use it.
type Store struct {
	// BetweenNodes marks a listener that other nodes connect to. It is set before the first use.
	BetweenNodes bool

	settings    config.View
	log         *slog.Logger
	base        *tls.Config // protocols and cipher suites
	tls13Suites []uint16    // those of ssl.cipher.suites, which Go cannot be told
	current     atomic.Pointer[material]

	mu      sync.Mutex
	checked time.Time
	digest  [sha256.Size]byte // of the files at the last attempt to load them
	retryAt time.Time         // when a refused certificate becomes valid; zero if there is none
}

// material is the content of the key store and the trust store.
type material struct {
	keys    []tls.Certificate
	trusted []*x509.Certificate
	roots   *x509.CertPool // nil: the system's
}

// Open reads the ssl.* settings and the stores that they name.
func Open(settings config.View, log *slog.Logger) (*Store, error) {
	base, tls13Suites, err := baseConfig(settings, log)
	if err == nil {
		settings, err = withJVMTrustStore(settings)
	}
	if err != nil {
		return nil, err
	}
	s := &Store{settings: settings, log: log, base: base, tls13Suites: tls13Suites, checked: time.Now()}
	s.digest = s.digestFiles()
	m, err := s.load()
	if err != nil {
		return nil, err
	}
	s.current.Store(m)
	return s, nil
}

func (s *Store) load() (m *material, err error) {
	defer func() { // the decoders of key formats panic on some damaged input
		if recover() != nil {
			m, err = nil, errors.New("the key store or the trust store is damaged")
		}
	}()
	m = new(material)
	if m.keys, err = loadKeyStore(s.settings, s.log); err != nil {
		return nil, err
	}
	if m.trusted, err = loadTrustStore(s.settings, s.log); err != nil {
		return nil, err
	}
	if len(m.trusted) > 0 {
		m.roots = poolOf(m.trusted)
	}
	for _, k := range m.keys {
		if time.Now().After(k.Leaf.NotAfter) {
			s.log.Warn("The certificate has expired", "subject", DistinguishedName(k.Leaf), "notAfter", k.Leaf.NotAfter)
		}
	}
	return m, nil
}

func (s *Store) digestFiles() [sha256.Size]byte {
	keys, _ := config.ReadReferencedFile(s.settings.String("ssl.keystore.location")) // load reports errors
	trusted, _ := config.ReadReferencedFile(s.settings.String("ssl.truststore.location"))
	return sha256.Sum256(append(keys, trusted...))
}

// fresh returns the current material, after a look at the files if one is due.
func (s *Store) fresh() *material {
	if s.mu.TryLock() {
		defer s.mu.Unlock()
		if time.Since(s.checked) >= refreshInterval {
			s.refresh(time.Now())
		}
	}
	return s.current.Load()
}

// Refresh loads the files now if they were replaced.
func (s *Store) Refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(time.Now())
}

func (s *Store) refresh(now time.Time) {
	last, retry := s.digest, !s.retryAt.IsZero() && !now.Before(s.retryAt)
	if s.checked, s.digest = now, s.digestFiles(); s.digest == last && !retry {
		return
	}
	s.retryAt = time.Time{}
	next, err := s.load()
	if err == nil {
		s.retryAt = next.nextStart(now)
		err = cmp.Or(s.checkIdentity(next), s.checkValidity(next, now), s.checkSelfTrust(next))
	}
	if err != nil {
		s.log.Warn("The replaced TLS files are not used; the previous certificates stay", "error", err)
		return
	}
	s.current.Store(next)
	s.log.Info("Reloaded the TLS certificates")
}

// checkIdentity fails if a new key store would change the node's principal, or drop a host name.
func (s *Store) checkIdentity(next *material) error {
	for _, old := range s.current.Load().keys {
		successors := slices.DeleteFunc(slices.Clone(next.keys), func(k tls.Certificate) bool {
			return !s.settings.Bool("ssl.allow.dn.changes") && DistinguishedName(k.Leaf) != DistinguishedName(old.Leaf)
		})
		if len(successors) == 0 {
			return fmt.Errorf("the new key store has no certificate for %s (see ssl.allow.dn.changes)", DistinguishedName(old.Leaf))
		}
		for _, name := range alternativeNames(old.Leaf) {
			kept := slices.ContainsFunc(successors, func(k tls.Certificate) bool { return slices.Contains(alternativeNames(k.Leaf), name) })
			if !kept && !s.settings.Bool("ssl.allow.san.changes") {
				return fmt.Errorf("the new certificate lacks the subject alternative name %s (see ssl.allow.san.changes)", name)
			}
		}
	}
	return nil
}

// checkValidity fails if a valid certificate would give way to one that is expired or not yet valid.
func (s *Store) checkValidity(next *material, now time.Time) error {
	valid := func(k tls.Certificate) bool { return !now.Before(k.Leaf.NotBefore) && !now.After(k.Leaf.NotAfter) }
	if len(next.keys) == 0 || slices.ContainsFunc(next.keys, valid) || !slices.ContainsFunc(s.current.Load().keys, valid) {
		return nil
	}
	leaf := next.keys[0].Leaf
	return fmt.Errorf("the new certificate is valid only from %s to %s", leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
}

// nextStart returns when the next certificate becomes valid; zero if all have started.
func (m *material) nextStart(now time.Time) (first time.Time) {
	for _, k := range m.keys {
		if at := k.Leaf.NotBefore; at.After(now) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// checkSelfTrust fails if nodes with the new files would stop accepting each other.
func (s *Store) checkSelfTrust(next *material) error {
	if old := s.current.Load(); !s.BetweenNodes || old.trusts(old) != nil {
		return nil
	}
	if err := next.trusts(next); err != nil {
		return fmt.Errorf("the trust store does not accept the node's own certificate: %w", err)
	}
	return nil
}

func alternativeNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}

// CheckSuccessor says why next cannot replace s at run time. Between brokers, one with the old
// stores and one with the new must also trust each other.
func (s *Store) CheckSuccessor(next *Store, interBroker bool) error {
	old, m := s.current.Load(), next.current.Load()
	if err := cmp.Or(s.checkIdentity(m), s.checkValidity(m, time.Now())); err != nil || !interBroker {
		return err
	}
	if err := old.trusts(m); err != nil {
		return fmt.Errorf("the current trust store does not accept the new certificate: %w", err)
	}
	if err := m.trusts(old); err != nil && old.trusts(old) == nil { // an expired one can be replaced
		return fmt.Errorf("the new trust store does not accept the current certificate: %w", err)
	}
	return nil
}

// HasKey reports whether a key store is configured.
func (s *Store) HasKey() bool { return len(s.current.Load().keys) > 0 }

// TrustedPEM returns the trust store's certificates; none if the system's are trusted.
func (s *Store) TrustedPEM() []byte { return EncodeCertificates(s.current.Load().trusted...) }

// Expiry returns when the first certificate of each configured store expires, by "keystore" and
// "truststore".
func (s *Store) Expiry() map[string]time.Time {
	m, first := s.fresh(), map[string]time.Time{}
	note := func(store string, list []*x509.Certificate) {
		for _, c := range list {
			if at, ok := first[store]; !ok || c.NotAfter.Before(at) {
				first[store] = c.NotAfter
			}
		}
	}
	for _, k := range m.keys {
		note("keystore", chainOf(k))
	}
	note("truststore", m.trusted)
	return first
}

func chainOf(k tls.Certificate) []*x509.Certificate {
	chain, _ := x509.ParseCertificates(slices.Concat(k.Certificate...)) // they were parsed when loaded
	return chain
}
