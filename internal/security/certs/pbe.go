package certs

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"
)

// Password-based encryption and MACs of PKCS #5 (RFC 8018) and PKCS #12 (RFC 7292, RFC 9579).
const (
	oidPBKDF2, oidPBES2, oidPBMAC1 = "1.2.840.113549.1.5.12", "1.2.840.113549.1.5.13", "1.2.840.113549.1.5.14"
	oidSHA1And3DES                 = "1.2.840.113549.1.12.1.3"
	oidSHA1AndRC2, oidSHA1AndRC240 = "1.2.840.113549.1.12.1.5", "1.2.840.113549.1.12.1.6"
	oid3DES                        = "1.2.840.113549.3.7"
	maxIterations                  = 5_000_000 // Java's limit
)

var (
	// hashes has digests and their HMACs. An absent identifier means HMAC-SHA-1.
	hashes = map[string]func() hash.Hash{
		"": sha1.New, "1.3.14.3.2.26": sha1.New, "1.2.840.113549.2.7": sha1.New,
		"2.16.840.1.101.3.4.2.4": sha256.New224, "1.2.840.113549.2.8": sha256.New224,
		"2.16.840.1.101.3.4.2.1": sha256.New, "1.2.840.113549.2.9": sha256.New,
		"2.16.840.1.101.3.4.2.2": sha512.New384, "1.2.840.113549.2.10": sha512.New384,
		"2.16.840.1.101.3.4.2.3": sha512.New, "1.2.840.113549.2.11": sha512.New,
	}
	pbes2KeyBytes = map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32, oid3DES: 24}

	errPassword = errors.New("the password is incorrect, or the file is damaged")
	errDamaged  = errors.New("it is damaged, or is not of the store's type")
)

func unsupported(algorithm pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("it uses the algorithm %v, which Ottla does not have; %s", algorithm.Algorithm, convertHint)
}

// unmarshal decodes BER.
func unmarshal[T any](ber []byte) (value T, err error) {
	if der, _, ok := toDER(ber, 0); ok {
		if _, err = asn1.Unmarshal(der, &value); err == nil {
			return value, nil
		}
	}
	return value, errDamaged
}

// scheme is the parameters of PBES2 and PBMAC1.
type scheme struct{ Derivation, Use pkix.AlgorithmIdentifier }

// key derives a key of the scheme's own length, or of size bytes if it names none.
func (s scheme) key(password string, size int) ([]byte, error) {
	p, err := unmarshal[struct {
		Salt       []byte
		Iterations int
		Size       int                      `asn1:"optional"`
		Function   pkix.AlgorithmIdentifier `asn1:"optional"`
	}](s.Derivation.Parameters.FullBytes)
	switch h := hashes[p.Function.Algorithm.String()]; {
	case s.Derivation.Algorithm.String() != oidPBKDF2:
		return nil, unsupported(s.Derivation)
	case err != nil || p.Iterations > maxIterations || p.Size > 1024:
		return nil, errDamaged
	case h == nil:
		return nil, unsupported(p.Function)
	default:
		return pbkdf2.Key(h, password, p.Salt, p.Iterations, cmp.Or(p.Size, size))
	}
}

// salting is the parameters of PKCS #12's own key derivation.
type salting struct {
	Salt       []byte
	Iterations int
}

// The purposes of derived bytes.
const forKey, forIV, forMAC = 1, 2, 3

// derive implements appendix B of RFC 7292.
func (s salting) derive(newHash func() hash.Hash, password string, purpose byte, size int) (out []byte) {
	h := newHash()
	blockSize := h.BlockSize()
	fill := func(b []byte) []byte { // repeats b up to a whole number of blocks
		return bytes.Repeat(b, blockSize)[:(len(b)+blockSize-1)/blockSize*blockSize]
	}
	var wide []byte
	for _, c := range utf16.Encode([]rune(password + "\x00")) {
		wide = binary.BigEndian.AppendUint16(wide, c)
	}
	for input := slices.Concat(fill(s.Salt), fill(wide)); len(out) < size; {
		digest := slices.Concat(fill([]byte{purpose}), input)
		for range min(max(s.Iterations, 1), maxIterations) {
			h.Reset()
			h.Write(digest)
			digest = h.Sum(digest[:0])
		}
		out = append(out, digest...)
		addend := fill(digest)
		for block := range slices.Chunk(input, blockSize) {
			for i, carry := blockSize-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:size]
}

// encrypted is an EncryptedPrivateKeyInfo, or the like for certificates.
type encrypted struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

func (e encrypted) decrypt(password string) ([]byte, error) {
	block, iv, err := e.cipher(password)
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(e.Data) == 0 || len(e.Data)%len(iv) != 0 {
		return nil, errDamaged
	}
	plain := make([]byte, len(e.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, e.Data)
	last := plain[len(plain)-1:]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat(last, int(last[0])))
	if _, rest, ok := toDER(plain, 0); !padded || !ok || len(rest) > 0 {
		return nil, errPassword
	}
	return plain, nil
}

func (e encrypted) cipher(password string) (block cipher.Block, iv []byte, err error) {
	oid := e.Algorithm.Algorithm.String()
	if oid == oidPBES2 {
		return pbes2Cipher(e.Algorithm.Parameters.FullBytes, password)
	}
	size := map[string]int{oidSHA1And3DES: 24, oidSHA1AndRC2: 16, oidSHA1AndRC240: 5}[oid]
	if size == 0 {
		return nil, nil, unsupported(e.Algorithm)
	}
	s, err := unmarshal[salting](e.Algorithm.Parameters.FullBytes)
	if err != nil {
		return nil, nil, err
	}
	key, iv := s.derive(sha1.New, password, forKey, size), s.derive(sha1.New, password, forIV, des.BlockSize)
	if oid != oidSHA1And3DES {
		return newRC2(key), iv, nil
	}
	block, err = des.NewTripleDESCipher(key)
	return block, iv, err
}

func pbes2Cipher(parameters []byte, password string) (block cipher.Block, iv []byte, err error) {
	s, err := unmarshal[scheme](parameters)
	if err != nil {
		return nil, nil, err
	}
	oid, newCipher := s.Use.Algorithm.String(), aes.NewCipher
	if pbes2KeyBytes[oid] == 0 {
		return nil, nil, unsupported(s.Use)
	}
	if oid == oid3DES {
		newCipher = des.NewTripleDESCipher
	}
	key, err := s.key(password, pbes2KeyBytes[oid])
	if err == nil {
		block, err = newCipher(key)
	}
	return block, s.Use.Parameters.Bytes, err
}

// macData protects the integrity of a PKCS #12 file.
type macData struct {
	MAC struct {
		Algorithm pkix.AlgorithmIdentifier
		Digest    []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

func (m macData) verify(content []byte, password string) error {
	algorithm := m.MAC.Algorithm
	var key []byte
	if algorithm.Algorithm.String() == oidPBMAC1 {
		s, err := unmarshal[scheme](algorithm.Parameters.FullBytes)
		if err == nil {
			key, err = s.key(password, len(m.MAC.Digest))
		}
		if algorithm = s.Use; err != nil {
			return err
		}
	}
	h := hashes[algorithm.Algorithm.String()]
	if h == nil {
		return unsupported(algorithm)
	}
	if key == nil {
		key = salting{m.Salt, m.Iterations}.derive(h, password, forMAC, h().Size())
	}
	mac := hmac.New(h, key)
	if mac.Write(content); !hmac.Equal(mac.Sum(nil), m.MAC.Digest) {
		return errPassword
	}
	return nil
}
