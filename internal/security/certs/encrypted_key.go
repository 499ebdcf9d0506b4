package certs

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"

	"github.com/ottla-io/ottla/internal/config"
)

// decryptKey decrypts a PKCS #8 key with the password of a setting.
func decryptKey(der []byte, v config.View, passwordKey string) (crypto.PrivateKey, error) {
	password := v.String(passwordKey)
	if password == "" {
		return nil, fmt.Errorf("the private key is encrypted, and %s is not set", passwordKey)
	}
	plain, err := decryptPKCS8(der, password)
	if err != nil {
		return nil, fmt.Errorf("%s does not decrypt the private key, or its cipher is neither PBES2 nor PBE-SHA1-3DES; `openssl pkcs8 -topk8 -v2 aes-256-cbc` converts it", passwordKey)
	}
	return parsePKCS8(plain)
}

func decryptPKCS8(der []byte, password string) ([]byte, error) {
	e, err := unmarshal[encrypted](der)
	if err != nil {
		return nil, err
	}
	return e.decrypt(password)
}

// foreignKeyTypes are those that Java has and Go's TLS has not.
var foreignKeyTypes = map[string]string{"1.2.840.10040.4.1": "DSA", "1.2.840.113549.1.1.10": "RSA-PSS", "1.3.101.113": "Ed448"}

func parsePKCS8(der []byte) (crypto.PrivateKey, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err == nil {
		return key, nil
	}
	info, _ := unmarshal[struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
	}](der)
	if kind := foreignKeyTypes[info.Algorithm.Algorithm.String()]; kind != "" {
		err = fmt.Errorf("its type is %s", kind)
	}
	return nil, fmt.Errorf("the private key is not RSA, Ed25519, or ECDSA on a NIST curve, so a new key and certificate are needed: %w", err)
}
