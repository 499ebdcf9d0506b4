package setup

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// The steps of a change of the CA. Nodes and clients first trust both CAs, then the new one signs, and then the old one goes.
const (
	stepTrust = "trust"
	stepSign  = "sign"
	stepDrop  = "drop"
)

var caSteps = []string{stepTrust, stepSign, stepDrop}

// caHistory says how far a cluster's changes of CA have come. It is empty before the first.
type caHistory struct {
	// Fingerprints has the SHA-256 of each CA that the cluster has had, oldest first.
	Fingerprints []string `json:"fingerprints"`
	// Subjects has their names in DER, by which a TLS handshake refers to them. The hosts do not get these.
	Subjects [][]byte `json:"subjects"`
	// Step is the last one that was taken towards the last of them.
	Step string `json:"step"`
}

var fingerprintText = regexp.MustCompile(`^[0-9a-f]{64}$`)

var errDamagedHistory = errors.New("its list of CAs is damaged")

func fingerprint(c *x509.Certificate) string { return digest(c.Raw) }

func (h *caHistory) isEmpty() bool { return h.Step == "" && len(h.Fingerprints) == 0 }

// check also protects install.sh, of which the values become words.
func (h *caHistory) check() error {
	isDamaged := func(text string) bool { return !fingerprintText.MatchString(text) }
	if !h.isEmpty() && (!slices.Contains(caSteps, h.Step) || len(h.Fingerprints) < 2 || slices.ContainsFunc(h.Fingerprints, isDamaged)) {
		return errDamagedHistory
	}
	return nil
}

func (h *caHistory) add(c *x509.Certificate) {
	h.Fingerprints = append(h.Fingerprints, fingerprint(c))
	h.Subjects = append(h.Subjects, c.RawSubject)
}

// isFormer reports whether a name is that of a CA before the newest.
func (h *caHistory) isFormer(subject []byte) bool {
	return slices.ContainsFunc(h.Subjects[:len(h.Subjects)-1], func(other []byte) bool { return bytes.Equal(other, subject) })
}

func (h *caHistory) isChanging() bool { return h.Step == stepTrust || h.Step == stepSign }

func (h *caHistory) newCA() string { return h.Fingerprints[len(h.Fingerprints)-1] }

func (h *caHistory) oldCA() string { return h.Fingerprints[len(h.Fingerprints)-2] }

// signer returns the CA that issues the certificates.
func (h *caHistory) signer() string {
	if h.Step == stepTrust {
		return h.oldCA()
	}
	return h.newCA()
}

func (h *caHistory) has(c *x509.Certificate) bool {
	return slices.Contains(h.Fingerprints, fingerprint(c))
}

func (h *caHistory) trusts(c *x509.Certificate) bool {
	return h.has(c) && (fingerprint(c) == h.newCA() || (h.isChanging() && fingerprint(c) == h.oldCA()))
}

func (h *caHistory) hasDropped(c *x509.Certificate) bool { return h.has(c) && !h.trusts(c) }

// stepsTaken grows with each step, so that a host can tell an outdated copy of its files.
func (h *caHistory) stepsTaken() int {
	if h.isEmpty() {
		return 0
	}
	return (len(h.Fingerprints)-2)*len(caSteps) + slices.Index(caSteps, h.Step) + 1
}

// checkOrder allows the next step, and the last one again.
func (h *caHistory) checkOrder(step string) error {
	next := caSteps[h.stepsTaken()%len(caSteps)]
	if step == next || step == h.Step {
		return nil
	}
	return fmt.Errorf("--new-ca %s is out of order: the steps are trust, sign and drop, and the next one is %s. Nothing was changed", step, next)
}
