package oauth

import (
	"context"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/ottla-io/ottla/internal/security/refresh"
)

const (
	jwksURL        = "sasl.oauthbearer.jwks.endpoint.url"
	jwksRefresh    = "sasl.oauthbearer.jwks.endpoint.refresh.ms"
	jwksBackoff    = "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"
	jwksMaxBackoff = "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"
	minRSABits     = 2048 // RFC 7518, section 3.3
)

// algorithms are the accepted signatures. All are asymmetric, because the keys are public.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// keySet is a JSON Web Key Set that is reloaded in the background, and when a token names a new key.
type keySet struct {
	cache     *refresh.Cache[[]webKey]
	matchesID bool
}

// webKey is a key of the set.
type webKey struct {
	jose.JSONWebKey
	unusable error // why it verifies no token
}

// keySource says where a key set comes from, and how long it is used.
type keySource struct {
	endpoint            *endpoint
	cacheKey            string
	interval            time.Duration // between reloads
	lifetime            time.Duration // of the keys while reloads fail; 0 is for ever
	backoff, maxBackoff time.Duration
	// matchesID selects Strimzi's rules: one RSA or EC key for each id, which a token must name.
	matchesID bool
	needsUse  bool // a key must say that it is for signatures
}

func (o Options) keySet() (keySet, error) {
	e, err := o.endpoint(jwksURL)
	if err != nil {
		return keySet{}, err
	}
	return keySource{
		endpoint: e, cacheKey: o.cacheKey("ssl.", jwksURL, jwksRefresh, jwksBackoff, jwksMaxBackoff),
		interval: o.Settings.Millis(jwksRefresh), backoff: o.Settings.Millis(jwksBackoff), maxBackoff: o.Settings.Millis(jwksMaxBackoff),
	}.open(o.Lease), nil
}

func (s keySource) open(lease *refresh.Lease) keySet {
	return keySet{matchesID: s.matchesID, cache: refresh.Open(lease, s.cacheKey, refresh.Source[[]webKey]{
		Dependency: refresh.JWKS, Address: s.endpoint.address(), Backoff: s.backoff, MaxBackoff: s.maxBackoff, Fetch: s.fetch,
	})}
}

func (s keySource) fetch(ctx context.Context, _ string) (item refresh.Item[[]webKey], _ error) {
	data, err := s.endpoint.get(ctx)
	if err == nil {
		item.Value, err = parseKeySet(data)
	}
	if err != nil && s.endpoint.client == nil {
		err = fmt.Errorf("%w: %w", refresh.ErrRefused, err)
	}
	if s.matchesID {
		item.Value = s.onePerID(item.Value)
	}
	item.RenewAt = time.Now().Add(s.interval - refresh.Jitter(s.interval/10))
	if s.lifetime > 0 {
		item.Expires = time.Now().Add(s.lifetime)
	}
	return item, s.endpoint.wrap(err)
}

// onePerID keeps the key that Strimzi's library would use for each id: the last one for signatures.
func (s keySource) onePerID(keys []webKey) []webKey {
	byID := map[string]webKey{}
	for _, key := range keys {
		_, isTaken := byID[key.KeyID]
		_, isEdwards := key.Key.(ed25519.PublicKey)
		switch {
		case !isEdwards && (key.Use == "sig" || !s.needsUse):
			byID[key.KeyID] = key
		case !isTaken:
			key.unusable = errors.New(`it is no RSA or EC key with "use":"sig"; see oauth.jwks.ignore.key.use`)
			byID[key.KeyID] = key
		}
	}
	return slices.Collect(maps.Values(byID))
}

func parseKeySet(data []byte) (keys []webKey, _ error) {
	var document struct{ Keys []json.RawMessage }
	if json.Unmarshal(data, &document) != nil || document.Keys == nil {
		return nil, errors.New("it is not a JSON Web Key Set")
	}
	for _, raw := range document.Keys {
		keys = append(keys, parseKey(raw))
	}
	return keys, nil
}

// publicMembers are the members of a JSON Web Key that verification needs. The library would also
// validate certificates and thumbprints, which providers encode in ways that Kafka tolerates.
type publicMembers struct {
	ID         string   `json:"kid,omitempty"`
	Type       string   `json:"kty"`
	Use        string   `json:"use,omitempty"`
	Operations []string `json:"key_ops,omitempty"`
	Algorithm  string   `json:"alg,omitempty"`
	Curve      string   `json:"crv,omitempty"`
	N          string   `json:"n,omitempty"`
	E          string   `json:"e,omitempty"`
	X          string   `json:"x,omitempty"`
	Y          string   `json:"y,omitempty"`
}

var coordinateBytes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

func parseKey(raw json.RawMessage) (key webKey) {
	var m publicMembers
	err := json.Unmarshal(raw, &m)
	size := coordinateBytes[m.Curve]
	m.N, m.E, m.X, m.Y = canonicalNumber(m.N, 0), canonicalNumber(m.E, 0), canonicalNumber(m.X, size), canonicalNumber(m.Y, size)
	if err == nil {
		canonical, _ := json.Marshal(m)
		err = key.UnmarshalJSON(canonical)
	}
	key.KeyID, key.Algorithm = m.ID, m.Algorithm
	key.Use = m.Use
	switch public, isRSA := key.Key.(*rsa.PublicKey); {
	case err != nil || !key.IsPublic():
		key.unusable = errors.New("it is not a well-formed RSA, EC or Ed25519 public key")
	case m.Use != "" && m.Use != "sig", m.Operations != nil && !slices.Contains(m.Operations, "verify"):
		key.unusable = errors.New("its use or key_ops does not allow verification")
	case isRSA && public.N.BitLen() < minRSABits:
		key.unusable = fmt.Errorf("it has %d bits, and RSA needs %d", public.N.BitLen(), minRSABits)
	}
	return key
}

// canonicalNumber rewrites either base64 alphabet, with or without padding, as base64url. If size
// is set, leading zeros are added or removed to reach it.
func canonicalNumber(text string, size int) string {
	text = strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(text)
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || size == 0 || len(b) == 0 {
		return text
	}
	for len(b) > size && b[0] == 0 {
		b = b[1:]
	}
	return base64.RawURLEncoding.EncodeToString(append(make([]byte, max(size-len(b), 0)), b...))
}

// candidates lists the cached keys that may have made a signature.
func (s keySet) candidates(h jose.Header) (keys []webKey) {
	all, _ := s.cache.Cached("")
	for _, k := range all {
		if (h.KeyID == "" && !s.matchesID || h.KeyID == k.KeyID) && (k.Algorithm == "" || k.Algorithm == h.Algorithm) {
			keys = append(keys, k)
		}
	}
	return keys
}

// verify returns the payload of a token with a valid signature. Only a token with an unknown key
// waits for the provider.
func (s keySet) verify(token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, errors.New("the token is malformed, or has no public-key signature")
	}
	header := signed.Signatures[0].Header
	if len(s.candidates(header)) == 0 {
		s.cache.Reload("")
	}
	failure := errors.New("no key of the JSON Web Key Set verifies the token's signature")
	for _, key := range s.candidates(header) {
		if key.unusable != nil {
			failure = fmt.Errorf("key %.100s of the JSON Web Key Set cannot verify tokens: %w", key.KeyID, key.unusable)
		} else if payload, err := signed.Verify(key.JSONWebKey); err == nil {
			return payload, nil
		}
	}
	return nil, failure
}
