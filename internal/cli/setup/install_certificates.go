package setup

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// planCertificates adds authorities, replaces the key, and only then removes authorities. So at each moment, also after
// an interruption, the installed trust store accepts the installed key.
func (in *installation) planCertificates() error {
	if in.cas.stepsTaken() < in.receipt.CASteps {
		return fmt.Errorf("the files in %s are from before the last step of ottla init --new-ca that this host has installed; "+
			"copy the host's directory again. Nothing was changed", in.from)
	}
	in.receipt.CASteps = in.cas.stepsTaken()
	source, caErr := os.ReadFile(filepath.Join(in.from, caFile))
	keyStore, err := os.ReadFile(filepath.Join(in.from, keyStoreFile))
	if err = errors.Join(caErr, err); err != nil {
		return err
	}
	next, err := certs.IssuedBy(keyStore, source)
	if err != nil {
		return fmt.Errorf("%s is unusable: %w; copy the host's directory again", filepath.Join(in.from, keyStoreFile), err)
	}
	offered := authoritiesIn(source)
	issuer := issuerOf(next, offered)
	if err := in.checkCopy(offered, issuer); err != nil {
		return err
	}
	isOwn := func(c *x509.Certificate) bool { return c.Equal(issuer) || in.cas.has(c) }
	installed, readErr := os.ReadFile(in.installed(caFile))
	ownInstalled := selected(authoritiesIn(installed), isOwn)
	current, err := readKeyStore(in.installed(keyStoreFile), withAuthorities(source, ownInstalled))
	if err != nil {
		return err
	}
	if current != nil && current.VerifyHostname(in.host) != nil {
		return fmt.Errorf("these files are for %s, but this machine has the key of %s in %s; run them on %[1]s. Nothing was changed", in.host, namesOf(current), in.to)
	}
	switch {
	case !exists(in.installed(caFile)):
		in.install(caFile, source, 0o644, caller)
		installed = source
	case readErr != nil || len(ownInstalled) == 0:
		return fmt.Errorf("%s lacks this cluster's CA, and is not replaced. Nothing was changed; if you no longer need that file, move it away", in.installed(caFile))
	}
	widened, final := in.mergeTrust(installed, offered, isOwn)
	in.planTrust(installed, widened)
	if err := in.planKey(current, next, keyStore); err != nil {
		return err
	}
	in.planTrust(widened, final)
	return nil
}

// checkCopy fails if install.sh and the certificates are from different steps, as after an interrupted scp.
func (in *installation) checkCopy(offered []*x509.Certificate, issuer *x509.Certificate) error {
	if in.cas.isEmpty() {
		return nil
	}
	isNew := func(c *x509.Certificate) bool { return fingerprint(c) == in.cas.newCA() }
	if !slices.ContainsFunc(offered, isNew) || issuer == nil || fingerprint(issuer) != in.cas.signer() {
		return fmt.Errorf("the files in %s are from different steps of ottla init --new-ca; repeat the last step, and copy the host's directory again. Nothing was changed", in.from)
	}
	return nil
}

// mergeTrust applies to the installed trust store what has changed in the offered one since the last installation. So the
// user can add or remove other authorities on either side. It returns the store before and after the removals.
func (in *installation) mergeTrust(installed []byte, offered []*x509.Certificate, isOwn func(*x509.Certificate) bool) (widened, final []byte) {
	last := in.receipt.Authorities // none after release 0.14
	wasOffered := func(c *x509.Certificate) bool { return slices.Contains(last, fingerprint(c)) }
	in.receipt.Authorities = nil
	for _, c := range offered {
		in.receipt.Authorities = append(in.receipt.Authorities, fingerprint(c))
	}
	widened = withAuthorities(installed, selected(offered, func(c *x509.Certificate) bool {
		return !in.cas.hasDropped(c) && (isOwn(c) || !wasOffered(c))
	}))
	return widened, withoutAuthorities(widened, func(c *x509.Certificate) bool {
		isWithdrawn := wasOffered(c) && !slices.ContainsFunc(offered, c.Equal)
		return in.cas.hasDropped(c) || (isWithdrawn && !in.cas.trusts(c))
	})
}

func (in *installation) planTrust(before, after []byte) {
	if bytes.Equal(before, after) {
		return
	}
	in.plan.rewrite(in.installed(caFile), before, after)
	reportEach := func(format string, list, without []*x509.Certificate) {
		for _, c := range list {
			if !slices.ContainsFunc(without, c.Equal) {
				in.report(format, command.Printable(certs.DistinguishedName(c)), in.installed(caFile))
			}
		}
	}
	reportEach("Added %s to %s.", authoritiesIn(after), authoritiesIn(before))
	reportEach("Removed %s from %s.", authoritiesIn(before), authoritiesIn(after))
}

// planKey keeps a newer key store of the same CA.
func (in *installation) planKey(current, next *x509.Certificate, keyStore []byte) error {
	hasSameCA := current != nil && bytes.Equal(current.RawIssuer, next.RawIssuer)
	switch {
	case hasSameCA && current.NotAfter.After(next.NotAfter):
		in.report("Kept the installed certificate, which is newer than this one and lasts until %s.", current.NotAfter.Format(time.DateOnly))
	case time.Now().After(next.NotAfter) && in.cas.Step != stepTrust: // an expired CA cannot renew it, and the next step does
		return fmt.Errorf("the certificate of %s expired on %s; renew it with ottla init in the cluster's directory, and copy it again", in.host, next.NotAfter.Format(time.DateOnly))
	case current == nil || !current.Equal(next):
		in.install(keyStoreFile, keyStore, 0o600, in.owner)
		in.report("Installed the certificate of %s, which lasts until %s.", in.host, next.NotAfter.Format(time.DateOnly))
	}
	return nil
}
