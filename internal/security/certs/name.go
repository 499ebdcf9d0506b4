package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

// keywords are the attribute types that RFC 2253 names. Java prints the others as numbers.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// textTags are the types that Java prints as text. Java 17 reads all of them as UTF-8, even a BMPString.
var textTags = []int{asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString, asn1.TagUTF8String}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name; encoding/asn1 takes the tag from the type's name.
type attributeSET []attribute

// DistinguishedName prints a certificate's subject as Java's X500Principal.getName does, because
// ACLs hold that text. pkix.Name.String reorders and escapes differently.
func DistinguishedName(c *x509.Certificate) string {
	var sequence []attributeSET
	if _, err := asn1.Unmarshal(c.RawSubject, &sequence); err != nil {
		return "#" + hex.EncodeToString(c.RawSubject)
	}
	var names []string
	for _, set := range slices.Backward(sequence) {
		var parts []string
		for _, a := range set {
			parts = append(parts, a.String())
		}
		names = append(names, strings.Join(parts, "+"))
	}
	return strings.Join(names, ",")
}

func (a attribute) String() string {
	keyword, known := keywords[a.Type.String()]
	if !known {
		keyword = a.Type.String()
	}
	if !known || a.Value.Class != asn1.ClassUniversal || a.Value.IsCompound || !slices.Contains(textTags, a.Value.Tag) {
		return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	text, _ := unicode.UTF8.NewDecoder().String(string(a.Value.Bytes)) // malformed bytes become U+FFFD
	var b strings.Builder
	lead, trail := len(text)-len(strings.TrimLeft(text, " \r")), len(strings.TrimRight(text, " \r"))
	for i, r := range text {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case i < lead || i >= trail || strings.ContainsRune(`,=+<>#;"\`, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return keyword + "=" + b.String()
}
