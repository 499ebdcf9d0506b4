package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// Authority issues the certificates of ottla init, of development clusters and of tests.
type Authority struct {
	// PEM is the authority's certificate: a trust store of type PEM.
	PEM []byte

	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// NewAuthority generates an authority for a development cluster or a test.
func NewAuthority(notAfter time.Time) (*Authority, error) {
	return NewNamedAuthority("Ottla development CA", notAfter)
}

// NewNamedAuthority generates an authority with a common name.
func NewNamedAuthority(name string, notAfter time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	a := &Authority{key: key, certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}}
	if a.PEM, err = a.sign(a.certificate, key); err != nil {
		return nil, err
	}
	// Only the signed certificate has the key identifier, which strict clients demand in those it issues.
	signed, _ := pem.Decode(a.PEM)
	a.certificate, err = x509.ParseCertificate(signed.Bytes)
	return a, err
}

// LoadAuthority reads what PEM and KeyPEM have returned. trustStore may have further certificates.
func LoadAuthority(trustStore, keyPEM []byte) (*Authority, error) {
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, errors.New("the key is not in PEM format")
	}
	parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // its errors describe ASN.1 tags
	key, isECDSA := parsed.(*ecdsa.PrivateKey)
	if !isECDSA {
		return nil, errors.New("the key is damaged, encrypted, or no ECDSA key in PKCS#8 format")
	}
	for _, c := range ParseCertificates(trustStore) {
		if key.PublicKey.Equal(c.PublicKey) {
			return &Authority{PEM: EncodeCertificates(c), certificate: c, key: key}, nil
		}
	}
	return nil, errors.New("no certificate belongs to the key")
}

// KeyPEM returns the authority's private key.
func (a *Authority) KeyPEM() ([]byte, error) { return encodeKey(a.key) }

// NotAfter returns when the authority expires.
func (a *Authority) NotAfter() time.Time { return a.certificate.NotAfter }

// Issue returns a key store of type PEM, for a client or a server on some hosts.
func (a *Authority) Issue(commonName string, notAfter time.Time, hosts ...string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, NotAfter: notAfter, KeyUsage: x509.KeyUsageDigitalSignature}
	if len(hosts) > 0 { // Apple's TLS library refuses a server without this extension
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	certificate, err := a.sign(template, key)
	if err != nil {
		return nil, err
	}
	private, err := encodeKey(key)
	return append(private, certificate...), err
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), err
}

// IssuedBy returns the certificate of a PEM key store, if it belongs to the key and an authority of the
// PEM trust store has signed it. It may have expired.
func IssuedBy(keyStore, trustStore []byte) (*x509.Certificate, error) {
	pair, err := tls.X509KeyPair(keyStore, keyStore)
	if err != nil {
		return nil, errors.New("it has no readable private key with its certificate")
	}
	for _, authority := range ParseCertificates(trustStore) {
		if pair.Leaf.CheckSignatureFrom(authority) == nil {
			return pair.Leaf, nil
		}
	}
	return nil, fmt.Errorf("its certificate is from another CA, %s", pair.Leaf.Issuer)
}

// ParseCertificates returns the readable certificates of a PEM file.
func ParseCertificates(text []byte) (list []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, c)
		}
	}
	return list
}

// EncodeCertificates returns a trust store of type PEM.
func EncodeCertificates(list ...*x509.Certificate) (text []byte) {
	for _, c := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// PropertyValue escapes PEM for a properties file, and keeps its lines.
func PropertyValue(text []byte) string {
	return strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", "\\n\\\n  ")
}

func (a *Authority) sign(template *x509.Certificate, subject *ecdsa.PrivateKey) ([]byte, error) {
	template.NotBefore = time.Now().Add(-24 * time.Hour)
	signed, err := x509.CreateCertificate(rand.Reader, template, a.certificate, subject.Public(), a.key)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), err
}
