package certs

import (
	"crypto"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/ottla-io/ottla/internal/config"
)

// decryptKey decrypts a PKCS #8 key. Kafka's users encrypt with PBE-SHA1-3DES as often as with
// PBES2, and the PKCS #12 library is the only one that has both. So the key goes into a PKCS #12
// container.
func decryptKey(encrypted []byte, v config.View, passwordKey string) (key crypto.PrivateKey, err error) {
	defer func() { // the library panics on some damaged input
		if recover() != nil {
			key, err = nil, errors.New("the private key is damaged")
		}
	}()
	password := v.String(passwordKey)
	if password == "" {
		return nil, fmt.Errorf("the private key is encrypted, and %s is not set", passwordKey)
	}
	container, err := wrapKey(encrypted, password)
	if err != nil {
		return nil, err
	}
	if key, _, _, err = pkcs12.DecodeChain(container, password); err != nil {
		return nil, fmt.Errorf("%s does not decrypt the private key, or its cipher is neither PBES2 with AES nor PBE-SHA1-3DES", passwordKey)
	}
	return key, nil
}

// wrapKey builds the container (RFC 7292, with the MAC of RFC 9579). The library needs a
// certificate beside the key, but any will do.
func wrapKey(encrypted []byte, password string) ([]byte, error) {
	filler, err := NewAuthority(time.Now())
	if err != nil {
		return nil, err
	}
	certificate, _ := pem.Decode(filler.PEM)
	var (
		data, x509Certificate   = rsadsi(1, 7, 1), rsadsi(1, 9, 22, 1)
		shroudedKeyBag, certBag = rsadsi(1, 12, 10, 1, 2), rsadsi(1, 12, 10, 1, 3)
		pbkdf, pbmac1           = rsadsi(1, 5, 12), rsadsi(1, 5, 14)
		hmacSHA256              = sequence(rsadsi(2, 9))
	)
	bags := sequence(typed(shroudedKeyBag, encrypted), typed(certBag, typed(x509Certificate, der(certificate.Bytes))))
	content := sequence(typed(data, der(bags)))
	salt := make([]byte, 16) // the container never leaves the process
	macKey, err := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	algorithm := sequence(pbmac1, sequence(sequence(pbkdf, sequence(der(salt), der(1), der(sha256.Size), hmacSHA256)), hmacSHA256))
	return sequence(der(3), typed(data, der(content)), sequence(sequence(algorithm, der(mac.Sum(nil))), der(salt))), nil
}

func der[T int | []byte | asn1.ObjectIdentifier | asn1.RawValue](v T) []byte {
	b, _ := asn1.Marshal(v) // it cannot fail for these values
	return b
}

// rsadsi encodes an object identifier of the PKCS standards.
func rsadsi(arcs ...int) []byte {
	return der(append(asn1.ObjectIdentifier{1, 2, 840, 113549}, arcs...))
}

func sequence(fields ...[]byte) []byte {
	return der(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: slices.Concat(fields...)})
}

// typed encodes SEQUENCE { type, [0] EXPLICIT value }.
func typed(oid, value []byte) []byte {
	return sequence(oid, der(asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: value}))
}
