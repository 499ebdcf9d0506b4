package certs

import (
	"fmt"
	"strings"
)

// handshakeHints explain the failures with client certificates that Java would accept.
var handshakeHints = []struct{ symptom, hint string }{
	{"invalid PrintableString", "a name in the certificate has a character, such as _ or @, that its ASN.1 type does not allow; reissue it with UTF8String names"},
	{"unsupported public key", "Ottla takes RSA, ECDSA and Ed25519 keys; reissue a certificate whose key is RSA-PSS, DSA or Ed448"},
	{"unsupported elliptic curve", "Ottla takes ECDSA keys only on NIST curves; reissue the certificate"},
	{"didn't provide a certificate", "a client also sends none if its issuer is not in the trust store, or its key is RSA-PSS, DSA or Ed448"},
}

// Explain adds the likely cause and the remedy to the error of an inbound handshake.
func Explain(err error) error {
	for _, h := range handshakeHints {
		if strings.Contains(err.Error(), h.symptom) { // crypto/tls has no types for these
			return fmt.Errorf("%w: %s", err, h.hint)
		}
	}
	return err
}
