package kerberos

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
)

const (
	aesSHA1 = "aes256-cts-hmac-sha1-96 aes128-cts-hmac-sha1-96"
	aesSHA2 = "aes256-cts-hmac-sha384-192 aes128-cts-hmac-sha256-128"
	allAES  = aesSHA1 + " " + aesSHA2
)

// families are MIT's names for several encryption types.
var families = map[string]string{"default": allAES, "aes": allAES, "aes-sha1": aesSHA1, "aes-sha2": aesSHA2}

// IsAES reports whether an encryption type can protect a SASL exchange.
func IsAES(cipher int32) bool {
	return cipher >= etypeID.AES128_CTS_HMAC_SHA1_96 && cipher <= etypeID.AES256_CTS_HMAC_SHA384_192
}

// requestedCiphers turns a list of krb5.conf into the encryption types to ask a KDC for. The KDC takes the
// first that it can for the session key, which must be AES, so those come first, and are added if the list
// has none. An empty list also gets RC4, for the keytabs of old accounts.
func requestedCiphers(list string) string {
	var aes, others []string
	for name := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(cmp.Or(list, "rc4-hmac")), ",", " ")) {
		if IsAES(etypeID.EtypeSupported(name)) || families[name] != "" {
			aes = append(aes, cmp.Or(families[name], name))
		} else {
			others = append(others, name)
		}
	}
	if len(aes) == 0 {
		aes = []string{allAES}
	}
	return strings.Join(slices.Concat(aes, others), " ")
}
