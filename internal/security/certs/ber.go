package certs

import (
	"bytes"
	"encoding/asn1"
)

const (
	constructed      = 0x20
	indefiniteLength = 0x80
	maxNesting       = 32
)

// toDER rewrites the first BER element as far as encoding/asn1 needs it: lengths become definite,
// and the pieces of an OCTET STRING are joined. Bouncy Castle and NSS write PKCS #12 files that way.
func toDER(ber []byte, depth int) (der, rest []byte, ok bool) {
	if len(ber) < 2 || ber[0]&0x1f == 0x1f || depth > maxNesting {
		return nil, nil, false
	}
	v := asn1.RawValue{Class: int(ber[0] >> 6), Tag: int(ber[0] & 0x1f), IsCompound: ber[0]&constructed != 0}
	join, indefinite := ber[0] == constructed|asn1.TagOctetString, ber[1] == indefiniteLength
	content := ber[2:]
	if !indefinite {
		if content, rest, ok = cutContent(ber[1:]); !ok {
			return nil, nil, false
		}
	}
	if !v.IsCompound {
		v.Bytes, content = content, nil
	}
	for end := []byte{0, 0}; len(content) > 0 || indefinite; {
		if indefinite && bytes.HasPrefix(content, end) {
			rest = content[len(end):]
			break
		}
		var child []byte
		if child, content, ok = toDER(content, depth+1); !ok {
			return nil, nil, false
		}
		if join {
			child, _, _ = cutContent(child[1:])
		}
		v.Bytes = append(v.Bytes, child...)
	}
	v.IsCompound = v.IsCompound && !join
	der, err := asn1.Marshal(v)
	return der, rest, err == nil
}

// cutContent reads a definite length and that many bytes.
func cutContent(b []byte) (content, rest []byte, ok bool) {
	size, b := int(b[0]), b[1:]
	if digits := size - indefiniteLength; digits > 0 {
		if digits > len(b) {
			return nil, nil, false
		}
		size = 0
		for _, digit := range b[:digits] {
			if size = size<<8 | int(digit); size > len(b) {
				return nil, nil, false
			}
		}
		b = b[digits:]
	}
	if size > len(b) {
		return nil, nil, false
	}
	return b[:size], b[size:], true
}
