package setup

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/security/certs"
)

// This file edits the text of a PEM trust store. Comments and blocks that it cannot read stay.

// certificateBlock also matches a certificate on one line, as a properties file may have it.
var certificateBlock = regexp.MustCompile(`-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----\r?\n?`)

// parseBlock returns nil for a block that is no certificate.
func parseBlock(block []byte) *x509.Certificate {
	body := bytes.Join(bytes.Fields(certificateBlock.FindSubmatch(block)[1]), nil)
	der, err := base64.StdEncoding.AppendDecode(nil, body)
	if err != nil {
		return nil
	}
	c, _ := x509.ParseCertificate(der)
	return c
}

func authoritiesIn(text []byte) (list []*x509.Certificate) {
	for _, block := range certificateBlock.FindAll(text, -1) {
		if c := parseBlock(block); c != nil {
			list = append(list, c)
		}
	}
	return list
}

// withAuthorities appends those that the trust store lacks.
func withAuthorities(text []byte, wanted []*x509.Certificate) []byte {
	text = slices.Clone(text)
	for _, c := range wanted {
		if slices.ContainsFunc(authoritiesIn(text), c.Equal) {
			continue
		}
		if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
			text = append(text, '\n')
		}
		text = append(text, certs.EncodeCertificates(c)...)
	}
	return text
}

func withoutAuthorities(text []byte, isUnwanted func(*x509.Certificate) bool) []byte {
	return certificateBlock.ReplaceAllFunc(text, func(block []byte) []byte {
		if c := parseBlock(block); c != nil && isUnwanted(c) {
			return nil
		}
		return block
	})
}

// selected returns the certificates of a list that pass a test.
func selected(list []*x509.Certificate, passes func(*x509.Certificate) bool) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(list), func(c *x509.Certificate) bool { return !passes(c) })
}
