package certs

import (
	"crypto"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// decryptKey decrypts a PKCS #8 key. Kafka's users encrypt with PBE-SHA1-3DES as often as with
// PBES2, and the PKCS #12 library is the only one that has both. So the key goes into a PKCS #12
// container (RFC 7292, with the MAC of RFC 9579), which needs a certificate beside it.
func decryptKey(encrypted []byte, password string, certificate *x509.Certificate) (crypto.PrivateKey, error) {
	if password == "" {
		return nil, errors.New("the private key is encrypted, and ssl.key.password is not set")
	}
	var (
		data, x509Certificate   = rsadsi(1, 7, 1), rsadsi(1, 9, 22, 1)
		shroudedKeyBag, certBag = rsadsi(1, 12, 10, 1, 2), rsadsi(1, 12, 10, 1, 3)
		pbkdf, pbmac1           = rsadsi(1, 5, 12), rsadsi(1, 5, 14)
		hmacSHA256              = sequence(rsadsi(2, 9))
	)
	bags := sequence(typed(shroudedKeyBag, encrypted), typed(certBag, typed(x509Certificate, der(certificate.Raw))))
	content := sequence(typed(data, der(bags)))
	salt := make([]byte, 16) // the container never leaves this function
	macKey, err := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	algorithm := sequence(pbmac1, sequence(sequence(pbkdf, sequence(der(salt), der(1), der(sha256.Size), hmacSHA256)), hmacSHA256))
	container := sequence(der(3), typed(data, der(content)), sequence(sequence(algorithm, der(mac.Sum(nil))), der(salt)))
	key, _, _, err := pkcs12.DecodeChain(container, password)
	if err != nil {
		return nil, errors.New("ssl.key.password does not decrypt the private key, or its cipher is neither PBES2 with AES nor PBE-SHA1-3DES")
	}
	return key, nil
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
