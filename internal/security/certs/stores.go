package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"github.com/ottla-io/ottla/internal/config"
)

// jksMagic starts a JKS file. As in Java, the content decides between JKS and PKCS12: keytool
// writes PKCS12 whatever the file is called.
var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

const convertHint = "`keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12` converts it"

// isPEM reads ssl.keystore.type or ssl.truststore.type.
func isPEM(v config.View, key string) (bool, error) {
	kind := strings.ToUpper(v.String(key))
	if !slices.Contains([]string{"JKS", "PKCS12", "PEM"}, kind) {
		return false, fmt.Errorf("%s is %s: Ottla reads JKS, PKCS12 and PEM; %s", key, kind, convertHint)
	}
	return kind == "PEM", nil
}

// loadKeyStore returns the keys with their certificate chains; none if no key store is configured.
func loadKeyStore(v config.View, log *slog.Logger) ([]tls.Certificate, error) {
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
	default:
		var entries []keyEntry
		if entries, err = keyEntries(data, password, cmp.Or(keyPassword, password)); err == nil {
			keys, err = usableKeys(entries, log.With("file", path))
		}
	}
	return keys, describe("ssl.keystore.location "+path, err)
}

// loadTrustStore returns the trusted certificates; none if no trust store is configured.
func loadTrustStore(v config.View, log *slog.Logger) (trusted []*x509.Certificate, err error) {
	path, password := v.String("ssl.truststore.location"), v.String("ssl.truststore.password")
	inline := v.String("ssl.truststore.certificates")
	pem, err := isPEM(v, "ssl.truststore.type")
	switch {
	case err != nil:
		return nil, err
	case inline != "" && (!pem || path != ""):
		return nil, errors.New("ssl.truststore.certificates goes with ssl.truststore.type=PEM and without ssl.truststore.location")
	case inline != "":
		list, err := pemCertificates(inline)
		if err == nil {
			trusted, err = usableAuthorities(list, log)
		}
		return trusted, describe("ssl.truststore.certificates", err)
	case path == "" && password != "":
		return nil, errors.New("ssl.truststore.password is set, but ssl.truststore.location is not")
	case path == "":
		return nil, nil
	}
	var list [][]byte
	switch data, readErr := config.ReadReferencedFile(path); {
	case readErr != nil:
		err = readErr
	case pem:
		list, err = pemCertificates(string(data))
	case bytes.HasPrefix(data, jksMagic):
		list, err = jksTrustStore(data, password)
	default:
		var f pkcs12File
		f, err = openPKCS12(data, password)
		list = f.trusted()
	}
	if err == nil {
		trusted, err = usableAuthorities(list, log.With("file", path))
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
func keyPair(key crypto.PrivateKey, candidates [][]byte) (tls.Certificate, error) {
	var all []*x509.Certificate
	failure := errors.New("no certificate matches the private key")
	for _, der := range candidates {
		if c, err := x509.ParseCertificate(der); err == nil {
			all = append(all, c)
		} else {
			failure = fmt.Errorf("no readable certificate matches the private key: %w", Explain(err))
		}
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, fmt.Errorf("a key of type %T cannot sign", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return tls.Certificate{}, failure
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

// usableAuthorities skips well-formed certificates that Go cannot use, which only narrows the trust.
func usableAuthorities(list [][]byte, log *slog.Logger) (trusted []*x509.Certificate, _ error) {
	failure := errors.New("it holds no certificate that is marked as trusted; `keytool -importcert` adds one")
	for i, der := range list {
		c, err := x509.ParseCertificate(der)
		if err == nil {
			trusted = append(trusted, c)
			continue
		}
		failure = fmt.Errorf("certificate %d: %w", i+1, err)
		var fields []asn1.RawValue
		if _, err := asn1.Unmarshal(der, &fields); err != nil {
			return nil, failure
		}
		log.Warn("Skipped a certificate of the trust store; its peers will be refused", "position", i+1, "error", err)
	}
	if len(trusted) == 0 { // which must not mean the system's authorities
		return nil, failure
	}
	return trusted, nil
}

// keyEntry is a PKCS #8 key, and certificates among which its chain is.
type keyEntry struct {
	key          []byte
	certificates [][]byte
}

func keyEntries(data []byte, password, keyPassword string) ([]keyEntry, error) {
	if bytes.HasPrefix(data, jksMagic) {
		return jksKeyStore(data, password, keyPassword)
	}
	f, err := openPKCS12(data, password)
	if err != nil {
		return nil, err
	}
	return f.entries(keyPassword, password)
}

// usableKeys skips keys that Go cannot use, if the store has another.
func usableKeys(entries []keyEntry, log *slog.Logger) (keys []tls.Certificate, _ error) {
	var failures []error
	for _, e := range entries {
		key, err := parsePKCS8(e.key)
		var pair tls.Certificate
		if err == nil {
			pair, err = keyPair(key, e.certificates)
		}
		if err == nil {
			keys = append(keys, pair)
		} else {
			failures = append(failures, err)
		}
	}
	if len(keys) == 0 {
		return nil, cmp.Or(errors.Join(failures...), errors.New("it holds no private key"))
	}
	for _, err := range failures {
		log.Warn("Skipped a key of the key store", "error", err)
	}
	return keys, nil
}

// openJKS reads a JKS file. As in Java, an empty password skips the integrity check.
func openJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if !jksLengthsFit(data) {
		return store, errors.New("the JKS file is cut off or damaged")
	}
	switch err := store.Load(bytes.NewReader(data), jksPassword(password)); {
	case err == nil || !strings.Contains(err.Error(), "invalid digest"):
		return store, err
	case strings.ContainsFunc(password, func(r rune) bool { return r > 0xff }):
		return store, errors.New("Ottla cannot open a JKS file whose password has characters outside ISO 8859-1; " + convertHint)
	case password != "":
		return store, errPassword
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

func jksKeyStore(data []byte, password, keyPassword string) (entries []keyEntry, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range slices.DeleteFunc(store.Aliases(), store.IsTrustedCertificateEntry) {
		entry, err := store.GetPrivateKeyEntry(alias, jksPassword(keyPassword))
		if err != nil {
			return nil, fmt.Errorf("ssl.key.password does not decrypt the key %q: %w", alias, err)
		}
		e := keyEntry{key: entry.PrivateKey}
		for _, c := range entry.CertificateChain {
			e.certificates = append(e.certificates, c.Content)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func jksTrustStore(data []byte, password string) (trusted [][]byte, _ error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate.Content)
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			trusted = append(trusted, chain[0].Content)
		}
	}
	return trusted, nil
}
