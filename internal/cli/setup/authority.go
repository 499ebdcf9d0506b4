package setup

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// This file keeps the directory's CAs. The layout says which one signs and which are trusted, and each run brings the
// other files in line with it. So a run that was interrupted after it has written the layout is completed by the next.

const newCAPage = command.ManualURL + "guide/change-the-ca.md"

func certificateOf(a *certs.Authority) *x509.Certificate { return certs.ParseCertificates(a.PEM)[0] }

// loadAuthorities reads the CA of caKeyFile, and that of newKeyFile if there is one.
func (d *directory) loadAuthorities() error {
	key, keyErr := os.ReadFile(d.file(caKeyFile))
	trusted, err := os.ReadFile(d.file(caFile))
	if err = errors.Join(keyErr, err); err == nil {
		d.authority, err = certs.LoadAuthority(trusted, key)
	}
	if err != nil {
		return fmt.Errorf("read the CA in %s and %s: %w; restore them from a copy, because the nodes trust no other CA. Nothing was changed",
			d.file(caKeyFile), caFile, err)
	}
	d.plan.closeToOthers(d.file(caKeyFile))
	d.known = authoritiesIn(trusted)
	if exists(d.file(newKeyFile)) {
		text, err := os.ReadFile(d.file(newKeyFile))
		if err == nil {
			d.successor, err = certs.LoadAuthority(text, text)
		}
		if err != nil {
			return fmt.Errorf("read the new CA in %s: %w; restore it from a copy. Nothing was changed", d.file(newKeyFile), err)
		}
		d.plan.closeToOthers(d.file(newKeyFile))
		d.known = append(d.known, certificateOf(d.successor))
	}
	return d.checkKeys()
}

// checkKeys fails if the layout and the keys are from different times, as after a checkout of an older layout.
func (d *directory) checkKeys() error {
	if d.CAs.isEmpty() {
		return nil
	}
	for _, wanted := range []string{d.CAs.signer(), d.CAs.newCA()} {
		if d.withKey(wanted) == nil {
			return fmt.Errorf("%s names the CA with the SHA-256 fingerprint %s, but neither %s nor %s has its key; "+
				"restore these files from one copy. Nothing was changed", d.file(layoutFile), wanted, caKeyFile, newKeyFile)
		}
	}
	return nil
}

// withKey returns the CA with a fingerprint, or nil if the directory lacks its key.
func (d *directory) withKey(wanted string) *certs.Authority {
	for _, a := range []*certs.Authority{d.authority, d.successor} {
		if a != nil && fingerprint(certificateOf(a)) == wanted {
			return a
		}
	}
	return nil
}

// beginChange adds a CA to the layout. It takes the key of a run that was interrupted before it wrote the layout.
func (d *directory) beginChange(now time.Time) (err error) {
	if d.CAs.isEmpty() {
		d.CAs.add(certificateOf(d.authority))
	}
	if d.successor != nil && d.CAs.has(certificateOf(d.successor)) {
		return fmt.Errorf("%s is left from an earlier change of the CA; move it away, and run this command again. Nothing was changed", d.file(newKeyFile))
	}
	if d.successor == nil {
		// A node tells which CAs it trusts only by their names, so each needs its own.
		name := fmt.Sprintf("%s %s %s", authorityName(d.ClusterID), now.Format(time.DateOnly), rand.Text()[:8])
		if d.successor, err = certs.NewNamedAuthority(name, now.AddDate(authorityYears, 0, 0)); err != nil {
			return err
		}
		key, err := d.successor.KeyPEM()
		if err != nil {
			return err
		}
		d.plan.write(d.file(newKeyFile), append(key, d.successor.PEM...), 0o600)
		d.known = append(d.known, certificateOf(d.successor))
	}
	d.CAs.add(certificateOf(d.successor))
	return nil
}

func authorityName(clusterID string) string { return "Ottla CA " + clusterID }

// planSigner lets the new CA's key replace the old one once the layout says that it signs.
func (d *directory) planSigner() error {
	if d.CAs.isEmpty() || d.successor == nil || fingerprint(certificateOf(d.successor)) != d.CAs.signer() {
		return nil
	}
	if err := d.planTrustStore(d.file(caFile)); err != nil { // it becomes the only file with the new certificate
		return err
	}
	d.authority = d.successor
	key, err := d.authority.KeyPEM()
	d.plan.write(d.file(caKeyFile), key, 0o600)
	d.plan.add(func() error { return os.Remove(d.file(newKeyFile)) })
	return err
}

// ownAuthorities returns the cluster's CAs whose certificates the directory still has.
func (d *directory) ownAuthorities() []*x509.Certificate {
	if d.CAs.isEmpty() {
		return []*x509.Certificate{certificateOf(d.authority)}
	}
	return selected(d.known, d.CAs.has)
}

func (d *directory) ownPEM() []byte { return certs.EncodeCertificates(d.ownAuthorities()...) }

// withCurrentTrust returns a trust store with the CAs that the cluster trusts now, and without those that it has dropped.
func (d *directory) withCurrentTrust(text []byte) []byte {
	wanted := slices.DeleteFunc(d.ownAuthorities(), d.CAs.hasDropped)
	return withoutAuthorities(withAuthorities(text, wanted), d.CAs.hasDropped)
}

// planTrustStore writes a ca.pem of the directory, with the authorities that the user has added to it.
func (d *directory) planTrustStore(path string) error {
	if !exists(path) {
		d.plan.write(path, d.withCurrentTrust(nil), 0o644)
		return nil
	}
	if d.CAs.isEmpty() {
		return nil
	}
	text, err := os.ReadFile(path)
	d.plan.rewrite(path, text, d.withCurrentTrust(text))
	return err
}
