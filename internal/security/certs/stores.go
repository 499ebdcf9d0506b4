package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/ottla-io/ottla/internal/config"
)

// jksMagic starts a JKS file. As in Java, the content decides between JKS and PKCS12: keytool
// writes PKCS12 whatever the file is called.
var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

// isPEM reads ssl.keystore.type or ssl.truststore.type.
func isPEM(v config.View, key string) (bool, error) {
	kind := strings.ToUpper(v.String(key))
	if !slices.Contains([]string{"JKS", "PKCS12", "PEM"}, kind) {
		return false, fmt.Errorf("%s is %s: Ottla reads JKS, PKCS12 and PEM", key, kind)
	}
	return kind == "PEM", nil
}

// loadKeyStore returns the keys with their certificate chains; none if no key store is configured.
func loadKeyStore(v config.View) ([]tls.Certificate, error) {
	path, password := v.String("ssl.keystore.location"), v.String("ssl.keystore.password")
	key, chain, keyPassword := v.String("ssl.keystore.key"), v.String("ssl.keystore.certificate.chain"), v.String("ssl.key.password")
	pem, err := isPEM(v, "ssl.keystore.type")
	switch {
	case err != nil:
		return nil, err
	case key+chain != "" && (!pem || path != "" || key == "" || chain == ""):
		return nil, errors.New("ssl.keystore.key and ssl.keystore.certificate.chain go together, with ssl.keystore.type=PEM and without ssl.keystore.location")
	case key != "":
		keys, err := pemKeyStore(key, chain, v)
		return keys, describe("ssl.keystore.key", err)
	case path == "":
		return nil, nil
	}
	var keys []tls.Certificate
	switch data, readErr := config.ReadReferencedFile(path); {
	case readErr != nil:
		err = readErr
	case pem:
		keys, err = pemKeyStore(string(data), string(data), v)
	case bytes.HasPrefix(data, jksMagic):
		keys, err = jksKeyStore(data, password, cmp.Or(keyPassword, password))
	default:
		keys, err = pkcs12KeyStore(data, password)
	}
	return keys, describe("ssl.keystore.location "+path, err)
}

// loadTrustStore returns the trusted certificates; none if no trust store is configured.
func loadTrustStore(v config.View) (trusted []*x509.Certificate, err error) {
	path, password := v.String("ssl.truststore.location"), v.String("ssl.truststore.password")
	inline := v.String("ssl.truststore.certificates")
	pem, err := isPEM(v, "ssl.truststore.type")
	switch {
	case err != nil:
		return nil, err
	case inline != "" && (!pem || path != ""):
		return nil, errors.New("ssl.truststore.certificates goes with ssl.truststore.type=PEM and without ssl.truststore.location")
	case inline != "":
		trusted, err = pemCertificates(inline)
		return trusted, describe("ssl.truststore.certificates", err)
	case path == "" && password != "":
		return nil, errors.New("ssl.truststore.password is set, but ssl.truststore.location is not")
	case path == "":
		return nil, nil
	}
	switch data, readErr := config.ReadReferencedFile(path); {
	case readErr != nil:
		err = readErr
	case pem:
		trusted, err = pemCertificates(string(data))
	case bytes.HasPrefix(data, jksMagic):
		trusted, err = jksTrustStore(data, password)
	default:
		trusted, err = pkcs12TrustStore(data, password)
	}
	if err == nil && len(trusted) == 0 { // which must not mean the system's authorities
		err = errors.New("it holds no certificate")
	}
	return trusted, describe("ssl.truststore.location "+path, err)
}

func describe(source string, err error) error {
	if err != nil {
		return fmt.Errorf("load %s: %w", source, err)
	}
	return nil
}

// keyPair finds the certificate of a key, and its issuers in order, among unordered certificates.
func keyPair(key crypto.PrivateKey, all []*x509.Certificate) (tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, fmt.Errorf("a key of type %T cannot sign", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return tls.Certificate{}, errors.New("no certificate matches the private key")
	}
	pair, rest := tls.Certificate{PrivateKey: key, Leaf: all[i]}, slices.Clone(all)
	for i >= 0 {
		child := rest[i]
		pair.Certificate = append(pair.Certificate, child.Raw)
		rest = slices.DeleteFunc(rest, child.Equal)
		i = slices.IndexFunc(rest, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, child.RawIssuer) })
	}
	return pair, nil
}

func pkcs12KeyStore(data []byte, password string) ([]tls.Certificate, error) {
	key, first, more, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return nil, pkcs12Error(data, err)
	}
	pair, err := keyPair(key, append([]*x509.Certificate{first}, more...))
	return []tls.Certificate{pair}, err
}

func pkcs12TrustStore(data []byte, password string) ([]*x509.Certificate, error) {
	trusted, err := pkcs12.DecodeTrustStore(data, password)
	if err != nil && strings.Contains(err.Error(), "no MAC") { // Java opens such a store with any password
		trusted, err = pkcs12.DecodeTrustStore(data, "")
	}
	if err == nil {
		return trusted, nil
	}
	key, first, more, keyErr := pkcs12.DecodeChain(data, password)
	if keyErr != nil {
		return nil, pkcs12Error(data, err)
	}
	// A key store serves as trust store. Java trusts the key's own certificate and the imported
	// ones, but not the rest of the key's chain; an imported issuer is in the file twice.
	trusted = append([]*x509.Certificate{first}, more...)
	pair, err := keyPair(key, trusted)
	if err != nil {
		return nil, err
	}
	for _, issuer := range pair.Certificate[1:] {
		i := slices.IndexFunc(trusted, func(c *x509.Certificate) bool { return bytes.Equal(c.Raw, issuer) })
		trusted = slices.Delete(trusted, i, i+1)
	}
	return trusted, nil
}

func pkcs12Error(data []byte, err error) error {
	if bytes.Contains(data, []byte("-----BEGIN")) {
		return errors.New("it is a PEM file: set the store's type to PEM")
	}
	return err
}

// openJKS reads a JKS file. As in Java, an empty password skips the integrity check.
func openJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	switch err := store.Load(bytes.NewReader(data), jksPassword(password)); {
	case err == nil || !strings.Contains(err.Error(), "invalid digest"):
		return store, err
	case password != "":
		return store, errors.New("the password is incorrect, or the file is damaged")
	}
	return store, nil
}

// jksPassword encodes a password in ISO 8859-1, which the library widens to Java's characters.
func jksPassword(password string) (b []byte) {
	for _, r := range password {
		b = append(b, byte(r))
	}
	return b
}

func jksCertificates(list []keystore.Certificate) ([]*x509.Certificate, error) {
	var der []byte
	for _, c := range list {
		der = append(der, c.Content...)
	}
	return x509.ParseCertificates(der)
}

func jksKeyStore(data []byte, password, keyPassword string) (keys []tls.Certificate, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range slices.DeleteFunc(store.Aliases(), store.IsTrustedCertificateEntry) {
		entry, err := store.GetPrivateKeyEntry(alias, jksPassword(keyPassword))
		if err != nil {
			return nil, fmt.Errorf("ssl.key.password does not decrypt the key %q: %w", alias, err)
		}
		key, keyErr := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		chain, chainErr := jksCertificates(entry.CertificateChain)
		pair, pairErr := keyPair(key, chain)
		if err := cmp.Or(keyErr, chainErr, pairErr); err != nil {
			return nil, fmt.Errorf("key %q: %w", alias, err)
		}
		keys = append(keys, pair)
	}
	if len(keys) == 0 {
		return nil, errors.New("it holds no private key")
	}
	return keys, nil
}

func jksTrustStore(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	var trusted []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate)
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			trusted = append(trusted, chain[0])
		}
	}
	return jksCertificates(trusted)
}
