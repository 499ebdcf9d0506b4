package oauth

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

const (
	assertionFile       = "sasl.oauthbearer.assertion.file"
	assertionKey        = "sasl.oauthbearer.assertion.private.key.file"
	assertionPassphrase = "sasl.oauthbearer.assertion.private.key.passphrase"
	assertionTemplate   = "sasl.oauthbearer.assertion.template.file"
	assertionAlgorithm  = "sasl.oauthbearer.assertion.algorithm"
	assertionIssuer     = "sasl.oauthbearer.assertion.claim.iss"
	assertionSubject    = "sasl.oauthbearer.assertion.claim.sub"
	assertionAudience   = "sasl.oauthbearer.assertion.claim.aud"
	assertionExpiry     = "sasl.oauthbearer.assertion.claim.exp.seconds"
	assertionNotBefore  = "sasl.oauthbearer.assertion.claim.nbf.seconds"
	assertionID         = "sasl.oauthbearer.assertion.claim.jti.include"
)

// assertion returns a JWT that identifies the client to the token endpoint (RFC 7523). It reads the
// files for each token request, so they can be replaced at any time.
func assertion(s config.View, now time.Time) (string, error) {
	switch {
	case s.String(assertionFile) != "":
		return readAssertion(s)
	case s.String(assertionKey) == "":
		return "", errors.New("a JWT assertion needs " + assertionKey + " or " + assertionFile)
	}
	for _, key := range []string{assertionAlgorithm, assertionExpiry, assertionNotBefore, assertionID} {
		if _, err := config.Lookup(config.ScopeNode, key).Parse(s(key)); err != nil { // a tool's properties are unchecked
			return "", err
		}
	}
	t, err := readTemplate(s)
	if err != nil {
		return "", err
	}
	return t.sign(s, now)
}

func readAssertion(s config.View) (string, error) {
	data, err := readFile(s, assertionFile)
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(data))
	if payload, err := unverifiedPayload(text); err != nil || !json.Valid(payload) {
		return "", fmt.Errorf("%s: %s does not hold a JWT", assertionFile, s.String(assertionFile))
	}
	return text, nil
}

// readFile returns the text of the file that a setting names.
func readFile(s config.View, key string) ([]byte, error) {
	path, err := filepath.Abs(s.String(key))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if list, ok := config.SystemProperty(allowedFiles); ok &&
		!slices.ContainsFunc(strings.Split(list, ","), func(allowed string) bool { return filepath.Clean(allowed) == path }) {
		return nil, fmt.Errorf("%s is %s, which -D%s in KAFKA_OPTS does not allow", key, path, allowedFiles)
	}
	data, err := config.ReadReferencedFile(path)
	if err == nil {
		data, err = config.DecodeText(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return data, nil
}

// template holds further headers and claims of an assertion, such as the key id.
type template struct{ Header, Payload map[string]json.RawMessage }

func readTemplate(s config.View) (t template, err error) {
	if s.String(assertionTemplate) == "" {
		return t, nil
	}
	data, err := readFile(s, assertionTemplate)
	if err == nil && json.Unmarshal(data, &t) != nil {
		err = fmt.Errorf(`%s: %s is not JSON of the form {"header": {...}, "payload": {...}}`, assertionTemplate, s.String(assertionTemplate))
	}
	return t, err
}

// claims has Kafka's precedence: the times and the id, then the template, then the settings.
func (t template) claims(s config.View, now time.Time) map[string]json.RawMessage {
	claims := map[string]json.RawMessage{}
	for name, key := range map[string]string{"iss": assertionIssuer, "sub": assertionSubject, "aud": assertionAudience} {
		if value := s.String(key); value != "" {
			claims[name], _ = json.Marshal(value)
		}
	}
	maps.Copy(claims, t.Payload)
	for name, seconds := range map[string]int64{"iat": 0, "exp": s.Long(assertionExpiry), "nbf": -s.Long(assertionNotBefore)} {
		claims[name] = strconv.AppendInt(nil, now.Unix()+seconds, 10)
	}
	if s.Bool(assertionID) {
		claims["jti"], _ = json.Marshal(randomUUID())
	}
	return claims
}

// randomUUID returns a version 4 UUID, the form of jti that Kafka sends.
func randomUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (t template) sign(s config.View, now time.Time) (string, error) {
	text, err := readFile(s, assertionKey)
	if err != nil {
		return "", err
	}
	key, err := certs.ParsePrivateKey(string(text), s, assertionPassphrase)
	if err != nil {
		return "", fmt.Errorf("%s: %w", assertionKey, err)
	}
	payload, err := json.Marshal(t.claims(s, now))
	if err != nil {
		return "", err
	}
	options := new(jose.SignerOptions)
	for name, value := range t.Header {
		options.WithHeader(jose.HeaderKey(name), value)
	}
	algorithm := jose.SignatureAlgorithm(strings.ToUpper(s.String(assertionAlgorithm)))
	var signed *jose.JSONWebSignature
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, options.WithType("JWT").WithHeader("alg", algorithm))
	if err == nil {
		signed, err = signer.Sign(payload)
	}
	if err != nil {
		return "", fmt.Errorf("%s is %s, which the key of %s cannot sign: %w", assertionAlgorithm, algorithm, assertionKey, err)
	}
	return signed.CompactSerialize()
}
