package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Trust stands for the content of a store at one time. Equal values have the same authorities.
type Trust struct{ material *material }

// Trust returns the current authorities, without a look at the files.
func (s *Store) Trust() Trust { return Trust{s.current.Load()} }

// CheckStillTrusted fails if a client's chain, which the store accepted at the time of before, has
// lost its authority since. It verifies no signature unless an authority has been removed.
func (s *Store) CheckStillTrusted(chain []*x509.Certificate, before Trust) error {
	m := s.current.Load()
	if m == before.material || (before.material != nil && m.hasAuthoritiesOf(before.material)) {
		return nil
	}
	// Only the authority is in question, so a certificate that has expired meanwhile counts as valid.
	at := time.Now()
	if at.After(chain[0].NotAfter) {
		at = chain[0].NotAfter
	}
	if m.roots == nil || m.verifyAt(chain, x509.ExtKeyUsageClientAuth, at) != nil {
		return fmt.Errorf("certificate %s: %w", DistinguishedName(chain[0]), errAuthorityRemoved)
	}
	return nil
}

var errAuthorityRemoved = errors.New("its authority was removed from the trust store")

func (m *material) hasAuthoritiesOf(old *material) bool {
	isMissing := func(c *x509.Certificate) bool { return !slices.ContainsFunc(m.trusted, c.Equal) }
	return len(old.trusted) > 0 && !slices.ContainsFunc(old.trusted, isMissing)
}
