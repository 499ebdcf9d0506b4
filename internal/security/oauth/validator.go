package oauth

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
)

// Validator checks tokens. Any goroutine may use it.
type Validator struct {
	verify                   func(token string) (payload []byte, err error)
	expected                 jwt.Expected
	skew                     time.Duration
	subjectClaim, scopeClaim string
	requiredScope            []string
	unsecured                bool
}

// NewValidator returns the equivalent of OAuthBearerValidatorCallbackHandler.
func NewValidator(o Options) (*Validator, error) {
	s := o.Settings
	if err := s.CheckClass("sasl.oauthbearer.jwt.validator.class", kafkaClasses+"DefaultJwtValidator", kafkaClasses+"BrokerJwtValidator"); err != nil {
		return nil, err
	}
	if err := o.checkNoStrimziOptions(); err != nil {
		return nil, err
	}
	keys, err := o.keySet()
	if err != nil {
		return nil, err
	}
	v := &Validator{
		verify:       keys.verify,
		expected:     jwt.Expected{Issuer: s.String("sasl.oauthbearer.expected.issuer"), AnyAudience: s.List("sasl.oauthbearer.expected.audience")},
		skew:         duration.Seconds(s.Long("sasl.oauthbearer.clock.skew.seconds")),
		subjectClaim: s.String("sasl.oauthbearer.sub.claim.name"), scopeClaim: s.String("sasl.oauthbearer.scope.claim.name"),
	}
	switch {
	case len(v.expected.AnyAudience) == 0 && !s.Bool("sasl.oauthbearer.allow.unverified.audience"):
		err = errors.New("set sasl.oauthbearer.expected.audience, or sasl.oauthbearer.allow.unverified.audience=true")
	case v.expected.Issuer == "" && !s.Bool("sasl.oauthbearer.allow.unverified.issuer"):
		err = errors.New("set sasl.oauthbearer.expected.issuer, or sasl.oauthbearer.allow.unverified.issuer=true")
	case o.Prefetch:
		_, err = keys.cache.Get("")
	}
	return v, err
}

// Validate returns the user of a valid token, and when the token expires.
func (v *Validator) Validate(token string) (user string, expires time.Time, err error) {
	payload, err := v.verify(token)
	if err != nil {
		return "", expires, err
	}
	var claims jwt.Claims
	var all map[string]json.RawMessage
	if json.Unmarshal(payload, &claims) != nil || json.Unmarshal(payload, &all) != nil || claims.Expiry == nil {
		return "", expires, errors.New("the token's claims are malformed, or lack exp")
	}
	expires = claims.Expiry.Time()
	if v.unsecured {
		expires = withFraction(expires, all["exp"])
		if time.Since(expires) >= v.skew {
			return "", time.Time{}, jwt.ErrExpired
		}
		claims.Expiry = nil // the library would judge it in whole seconds
	} else {
		claims.IssuedAt = nil // it only informs (RFC 7519), and the provider's clock may be ahead
	}
	if err := claims.ValidateWithLeeway(v.expected, v.skew); err != nil {
		return "", expires, err
	}
	if user, err = v.subject(all[v.subjectClaim]); err != nil {
		return "", expires, err
	}
	var scope jwt.Audience                        // also a string or a list of strings
	_ = json.Unmarshal(all[v.scopeClaim], &scope) // the claim is optional
	for _, required := range v.requiredScope {
		if !slices.Contains(scope, required) {
			return "", expires, fmt.Errorf("the token lacks the scope %s", required)
		}
	}
	return user, expires, nil
}

// withFraction adds the milliseconds of a time claim to its whole seconds. Java and librdkafka write them into unsigned tokens.
func withFraction(whole time.Time, claim json.RawMessage) time.Time {
	var seconds float64
	_ = json.Unmarshal(claim, &seconds) // it has been parsed as a number
	_, fraction := math.Modf(seconds)
	return whole.Add(duration.Millis(int64(math.Round(1000 * fraction))))
}

// subject returns the user that a claim names. As in Java, only ASCII blanks and control characters
// are trimmed, and only in a signed token.
func (v *Validator) subject(claim json.RawMessage) (user string, _ error) {
	err := json.Unmarshal(claim, &user)
	trimmed := config.Trim(user)
	switch {
	case err != nil || trimmed == "":
		return "", fmt.Errorf("the token lacks the claim %s", v.subjectClaim)
	case strings.ContainsRune(user, utf8.RuneError): // Go decodes all unpaired surrogates to it
		return "", fmt.Errorf("the claim %s is not valid Unicode", v.subjectClaim)
	case v.unsecured:
		return user, nil
	}
	return trimmed, nil
}
