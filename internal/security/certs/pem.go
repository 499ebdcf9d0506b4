package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// pemBlock also matches blocks without line breaks, as a properties file leaves them and
// encoding/pem rejects them.
var pemBlock = regexp.MustCompile(`-+BEGIN\s+([A-Z0-9 ]+?)\s*-+([A-Za-z0-9+/=\s]*)-+END`)

type block struct {
	label string
	der   []byte
}

// pemBlocks decodes the blocks whose label ends in suffix; there is at least one.
func pemBlocks(text, suffix string) (blocks []block, err error) {
	decoded, err := config.DecodeText([]byte(text))
	if err != nil {
		return nil, err
	}
	if text = string(decoded); strings.Count(text, "-BEGIN") != strings.Count(text, "-END") {
		return nil, errors.New("a PEM block is cut off")
	}
	for _, m := range pemBlock.FindAllStringSubmatch(text, -1) {
		if !strings.HasSuffix(m[1], suffix) {
			continue
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(m[2]), ""))
		if err != nil {
			return nil, fmt.Errorf("PEM block %s: %w", m[1], err)
		}
		blocks = append(blocks, block{m[1], der})
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("there is no PEM block of type %s", suffix)
	}
	return blocks, nil
}

func pemCertificates(text string) (list [][]byte, _ error) {
	blocks, err := pemBlocks(text, "CERTIFICATE")
	for _, b := range blocks {
		list = append(list, b.der)
	}
	return list, err
}

func pemKeyStore(keyText, chainText string, v config.View) ([]tls.Certificate, error) {
	chain, err := pemCertificates(chainText)
	if err != nil {
		return nil, err
	}
	if _, err := x509.ParseCertificates(slices.Concat(chain...)); err != nil {
		return nil, Explain(err)
	}
	key, err := ParsePrivateKey(keyText, v, "ssl.key.password")
	if err != nil {
		return nil, err
	}
	pair, err := keyPair(key, chain)
	return []tls.Certificate{pair}, err
}

// ParsePrivateKey reads the one private key of a PEM text, or a PKCS #8 key in bare base64. The
// setting passwordKey decrypts it.
func ParsePrivateKey(text string, v config.View, passwordKey string) (crypto.PrivateKey, error) {
	if der, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil && len(der) > 0 {
		if v.String(passwordKey) != "" {
			return decryptKey(der, v, passwordKey)
		}
		return parsePKCS8(der)
	}
	blocks, err := pemBlocks(text, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	switch b := blocks[0]; {
	case len(blocks) > 1:
		return nil, errors.New("there is more than one private key")
	case b.label == "ENCRYPTED PRIVATE KEY":
		return decryptKey(b.der, v, passwordKey)
	case b.label == "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(b.der)
	case b.label == "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(b.der)
	default:
		return parsePKCS8(b.der)
	}
}
