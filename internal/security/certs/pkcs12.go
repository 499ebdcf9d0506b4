package certs

import (
	"bytes"
	"cmp"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"slices"
)

// The Go libraries for PKCS #12 hide which certificates are marked as trusted, and refuse files with
// BER, without a MAC, with several keys, or with a key password of its own. Java reads all of those.
const (
	oidData, oidEncryptedData      = "1.2.840.113549.1.7.1", "1.2.840.113549.1.7.6"
	oidKeyBag, oidShroudedKeyBag   = "1.2.840.113549.1.12.10.1.1", "1.2.840.113549.1.12.10.1.2"
	oidCertificateBag              = "1.2.840.113549.1.12.10.1.3"
	oidFriendlyName, oidLocalKeyID = "1.2.840.113549.1.9.20", "1.2.840.113549.1.9.21"
	oidJavaTrusted                 = "2.16.840.1.113894.746875.1.1"
)

// typedValue is a ContentInfo or a CertBag.
type typedValue struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"tag:0,explicit"`
}

// bag is a key or a certificate with its attributes.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

func (b bag) attribute(oid string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == oid {
			return a.Value.FullBytes
		}
	}
	return nil
}

// pkcs12File is the content of a PKCS #12 file. Its keys are still encrypted.
type pkcs12File struct {
	keys         []bag
	certificates []certificateBag
}

type certificateBag struct {
	bag
	der []byte
}

// openPKCS12 reads a file. As in Java, an empty password skips the integrity check.
func openPKCS12(data []byte, password string) (f pkcs12File, err error) {
	pfx, err := unmarshal[struct {
		Version int
		Content typedValue
		MAC     macData `asn1:"optional"`
	}](data)
	if err != nil {
		return f, otherFormat(data)
	}
	content, err := unmarshal[[]byte](pfx.Content.Value.Bytes)
	if err == nil && pfx.MAC.MAC.Digest != nil && password != "" {
		err = pfx.MAC.verify(content, password)
	}
	if err != nil {
		return f, err
	}
	safes, err := unmarshal[[]typedValue](content)
	for _, safe := range safes {
		err = cmp.Or(err, f.read(safe, password))
	}
	return f, err
}

func otherFormat(data []byte) error {
	if bytes.Contains(data, []byte("-----BEGIN")) {
		return errors.New("it is a PEM file: set the store's type to PEM")
	}
	return errors.New("it is damaged, or neither JKS nor PKCS12; " + convertHint)
}

func (f *pkcs12File) read(safe typedValue, password string) error {
	plain, err := openSafe(safe, password)
	if err != nil {
		return err
	}
	bags, err := unmarshal[[]bag](plain)
	for _, b := range bags {
		switch b.Type.String() {
		case oidKeyBag, oidShroudedKeyBag:
			f.keys = append(f.keys, b)
		case oidCertificateBag:
			value, valueErr := unmarshal[typedValue](b.Value.Bytes)
			der, derErr := unmarshal[[]byte](value.Value.Bytes)
			f.certificates, err = append(f.certificates, certificateBag{b, der}), cmp.Or(err, valueErr, derErr)
		}
	}
	return err
}

func openSafe(safe typedValue, password string) ([]byte, error) {
	if safe.Type.String() == oidData {
		return unmarshal[[]byte](safe.Value.Bytes)
	}
	data, err := unmarshal[struct {
		Version int
		Info    struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Content   asn1.RawValue
		}
	}](safe.Value.Bytes)
	if err != nil || safe.Type.String() != oidEncryptedData {
		return nil, errDamaged
	}
	content := data.Info.Content.Bytes
	if data.Info.Content.IsCompound { // an OCTET STRING in pieces, under another tag
		if content, err = unmarshal[[]byte](append([]byte{constructed | asn1.TagOctetString}, data.Info.Content.FullBytes[1:]...)); err != nil {
			return nil, err
		}
	}
	return encrypted{data.Info.Algorithm, content}.decrypt(password)
}

// trusted returns what Java trusts: the certificates that keytool has imported, and each key's own
// certificate, but not the rest of its chain.
func (f pkcs12File) trusted() (list [][]byte) {
	for _, c := range f.certificates {
		if c.attribute(oidJavaTrusted) != nil {
			list = append(list, c.der)
		}
	}
	for _, key := range f.keys {
		if der := f.certificateOf(key); der != nil {
			list = append(list, der)
		}
	}
	return list
}

// certificateOf finds the certificate of a key by their attributes, without the key's password.
func (f pkcs12File) certificateOf(key bag) []byte {
	for _, oid := range []string{oidLocalKeyID, oidFriendlyName} {
		want := key.attribute(oid)
		if i := slices.IndexFunc(f.certificates, func(c certificateBag) bool { return want != nil && bytes.Equal(c.attribute(oid), want) }); i >= 0 {
			return f.certificates[i].der
		}
	}
	return nil
}

// entries decrypts the keys. Each gets all certificates as candidates for its chain.
func (f pkcs12File) entries(keyPassword, storePassword string) (entries []keyEntry, err error) {
	var all [][]byte
	for _, c := range f.certificates {
		all = append(all, c.der)
	}
	for _, b := range f.keys {
		der := b.Value.Bytes
		if b.Type.String() == oidShroudedKeyBag {
			if der, err = decryptPKCS8(b.Value.Bytes, keyPassword); err != nil && keyPassword != storePassword {
				der, err = decryptPKCS8(b.Value.Bytes, storePassword)
			}
		}
		if errors.Is(err, errPassword) {
			return nil, errors.New("neither ssl.key.password nor the store's password decrypts its key")
		} else if err != nil {
			return nil, err
		}
		entries = append(entries, keyEntry{der, all})
	}
	return entries, nil
}
