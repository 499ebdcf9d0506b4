package certs

import (
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"
)

var (
	oidNameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidAlternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
)

// The kinds of GeneralName (RFC 5280).
const emailName, dnsName, directoryName, uriName, ipName = 1, 2, 4, 6, 7

// verify checks a peer's chain. Go leaves out the name constraints on the subject, which is where
// the principal comes from, so those are checked here.
func (m *material) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	return m.verifyAt(chain, usage, time.Now())
}

func (m *material) verifyAt(chain []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) error {
	leaf := chain[0]
	if usage == x509.ExtKeyUsageClientAuth && leaf.KeyUsage != 0 && leaf.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return errors.New("the certificate's key usage does not allow digital signatures")
	}
	paths, err := leaf.Verify(x509.VerifyOptions{
		Roots: m.roots, Intermediates: poolOf(chain[1:]), KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: now,
	})
	for _, path := range paths {
		if err = checkConstraints(path, usage); err == nil {
			break
		}
	}
	return err
}

// poolOf collects issuers. Their name constraints count as handled, which verify makes true.
func poolOf(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		issuer := *c
		issuer.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions), oidNameConstraints.Equal)
		pool.AddCert(&issuer)
	}
	return pool
}

// checkConstraints applies each issuer's name constraints to the certificates below it.
func checkConstraints(path []*x509.Certificate, usage x509.ExtKeyUsage) error {
	for i, issuer := range path {
		der := extension(issuer, oidNameConstraints)
		if i == 0 || der == nil {
			continue
		}
		var limits nameConstraints
		_, err := asn1.Unmarshal(der, &limits)
		for j, c := range path[:i] {
			if selfIssued := slices.Equal(c.RawSubject, c.RawIssuer); j == 0 || !selfIssued {
				err = cmp.Or(err, limits.check(c))
			}
		}
		// A client's common name is no host name, and Java takes it for one only below a sub-CA.
		if inTrustStore := i == len(path)-1; !inTrustStore || usage != x509.ExtKeyUsageClientAuth {
			err = cmp.Or(err, checkCommonName(issuer, path[0]))
		}
		if err != nil {
			return fmt.Errorf("the name constraints of %s do not allow %s: %w", DistinguishedName(issuer), DistinguishedName(path[0]), err)
		}
	}
	return nil
}

func extension(c *x509.Certificate, oid asn1.ObjectIdentifier) []byte {
	for _, e := range c.Extensions {
		if e.Id.Equal(oid) {
			return e.Value
		}
	}
	return nil
}

type nameConstraints struct {
	Permitted []subtree `asn1:"optional,tag:0"`
	Excluded  []subtree `asn1:"optional,tag:1"`
}

type subtree struct {
	Base    asn1.RawValue
	Minimum int `asn1:"optional,tag:0"`
	Maximum int `asn1:"optional,tag:1,default:-1"`
}

// check covers the subject, and the alternative names of the kinds that Go skips.
func (n nameConstraints) check(c *x509.Certificate) error {
	if slices.ContainsFunc(slices.Concat(n.Permitted, n.Excluded), func(s subtree) bool { return s.Minimum != 0 || s.Maximum != -1 }) {
		return errors.New("a subtree has a minimum or a maximum")
	}
	var names []asn1.RawValue
	if der := extension(c, oidAlternativeNames); der != nil {
		if _, err := asn1.Unmarshal(der, &names); err != nil {
			return err
		}
	}
	if DistinguishedName(c) != "" {
		names = append(names, asn1.RawValue{Tag: directoryName, Bytes: c.RawSubject})
	}
	for _, name := range names {
		permitted, excluded := basesOf(n.Permitted, name.Tag), basesOf(n.Excluded, name.Tag)
		switch name.Tag {
		case emailName, dnsName, uriName, ipName:
		case directoryName:
			if err := checkName(name.Bytes, permitted, excluded, withinDirectory); err != nil {
				return err
			}
		default:
			if len(permitted)+len(excluded) > 0 {
				return fmt.Errorf("they restrict an alternative name of kind %d, which cannot be checked", name.Tag)
			}
		}
	}
	return nil
}

func basesOf(subtrees []subtree, kind int) (bases [][]byte) {
	for _, s := range subtrees {
		if s.Base.Tag == kind {
			bases = append(bases, s.Base.Bytes)
		}
	}
	return bases
}

func checkName[N, B any](name N, permitted, excluded []B, within func(N, B) bool) error {
	contains := func(base B) bool { return within(name, base) }
	switch {
	case slices.ContainsFunc(excluded, contains):
		return errors.New("a name is excluded")
	case len(permitted) > 0 && !slices.ContainsFunc(permitted, contains):
		return errors.New("a name is not among the permitted ones")
	}
	return nil
}

func withinDirectory(name, base []byte) bool {
	parts, prefix := canonicalName(name), canonicalName(base)
	return len(parts) >= len(prefix) && slices.Equal(parts[:len(prefix)], prefix)
}

// canonicalName returns the relative names in the form in which Java compares them: case, spacing
// and the choice between PrintableString and UTF8String do not count.
func canonicalName(der []byte) (parts []string) {
	var sequence []attributeSET
	if _, err := asn1.Unmarshal(der, &sequence); err != nil {
		return []string{string(der)}
	}
	for _, set := range sequence {
		var attributes []string
		for _, a := range set {
			value := fmt.Sprintf("%x", a.Value.FullBytes)
			if a.Value.Tag == asn1.TagPrintableString || a.Value.Tag == asn1.TagUTF8String {
				words := strings.FieldsFunc(string(a.Value.Bytes), func(r rune) bool { return r == ' ' })
				value = fmt.Sprintf("%q", norm.NFKD.String(strings.ToLower(strings.ToUpper(strings.Join(words, " ")))))
			}
			attributes = append(attributes, a.Type.String()+"="+value)
		}
		slices.Sort(attributes)
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return parts
}

var hostName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9-]*(\.[a-zA-Z0-9][a-zA-Z0-9-]*)*$`)

// checkCommonName follows Java: the subject's common name and e-mail address stand in for
// alternative names that the certificate lacks.
func checkCommonName(issuer, leaf *x509.Certificate) (err error) {
	const oidEmailAddress = "1.2.840.113549.1.9.1"
	name := leaf.Subject.CommonName
	if ip := net.ParseIP(name); ip != nil && len(leaf.IPAddresses) == 0 {
		err = checkName(ip, issuer.PermittedIPRanges, issuer.ExcludedIPRanges, func(ip net.IP, base *net.IPNet) bool { return base.Contains(ip) })
	} else if ip == nil && hostName.MatchString(name) && len(leaf.DNSNames) == 0 {
		err = checkName(name, issuer.PermittedDNSDomains, issuer.ExcludedDNSDomains, withinDomain)
	}
	for _, a := range leaf.Subject.Names {
		if address, ok := a.Value.(string); ok && a.Type.String() == oidEmailAddress && extension(leaf, oidAlternativeNames) == nil {
			err = cmp.Or(err, checkName(address, issuer.PermittedEmailAddresses, issuer.ExcludedEmailAddresses, withinMailDomain))
		}
	}
	return err
}

func withinDomain(name, base string) bool {
	name, base = strings.ToLower(name), strings.ToLower(base)
	return base == "" || name == base || strings.HasSuffix(name, "."+strings.TrimPrefix(base, "."))
}

func withinMailDomain(address, base string) bool {
	address, base = strings.ToLower(address), strings.ToLower(base)
	return address == base || strings.HasSuffix(address, "@"+base) || strings.HasPrefix(base, ".") && strings.HasSuffix(address, base)
}
