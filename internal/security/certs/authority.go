package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"
)

// Authority issues certificates for development clusters and tests. Its key lives only in memory.
type Authority struct {
	// PEM is the authority's certificate: a trust store of type PEM.
	PEM []byte

	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// NewAuthority generates an authority.
func NewAuthority(notAfter time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	a := &Authority{key: key, certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: "Ottla development CA"}, NotAfter: notAfter,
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

// Issue returns a key store of type PEM, for a client or a server on some hosts.
func (a *Authority) Issue(commonName string, notAfter time.Time, hosts ...string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, NotAfter: notAfter, KeyUsage: x509.KeyUsageDigitalSignature}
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
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), certificate...), err
}

func (a *Authority) sign(template *x509.Certificate, subject *ecdsa.PrivateKey) ([]byte, error) {
	template.NotBefore = time.Now().Add(-24 * time.Hour)
	signed, err := x509.CreateCertificate(rand.Reader, template, a.certificate, subject.Public(), a.key)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), err
}
