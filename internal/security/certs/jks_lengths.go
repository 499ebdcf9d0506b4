package certs

import "golang.org/x/crypto/cryptobyte"

// jksLengthsFit reports whether all lengths and counts of a JKS file lie within it. The library
// allocates what they announce, so one damaged byte could end the process.
func jksLengthsFit(data []byte) bool {
	const privateKeyTag, timestampBytes = 1, 8
	r := jksReader{rest: data}
	var entries uint32
	ok := r.rest.Skip(len(jksMagic)) && r.rest.ReadUint32(&r.version) && r.rest.ReadUint32(&entries)
	for i := uint32(0); ok && i < entries; i++ {
		var tag uint32
		ok = r.rest.ReadUint32(&tag) && r.skipText() && r.rest.Skip(timestampBytes)
		certificates := uint32(1)
		if tag == privateKeyTag {
			ok = ok && r.skipBytes() && r.rest.ReadUint32(&certificates)
		}
		for j := uint32(0); ok && j < certificates; j++ {
			ok = r.skipCertificate()
		}
	}
	return ok
}

type jksReader struct {
	rest    cryptobyte.String
	version uint32
}

func (r *jksReader) skipText() bool { return r.rest.ReadUint16LengthPrefixed(new(cryptobyte.String)) }

func (r *jksReader) skipBytes() bool {
	var n uint32
	return r.rest.ReadUint32(&n) && r.rest.Skip(int(n))
}

// skipCertificate also skips the name of its type, which version 1 lacks.
func (r *jksReader) skipCertificate() bool { return (r.version == 1 || r.skipText()) && r.skipBytes() }
