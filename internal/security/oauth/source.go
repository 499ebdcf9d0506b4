package oauth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/security/refresh"
)

const (
	tokenURL = "sasl.oauthbearer.token.endpoint.url"
	// RefreshFactor is the setting for the part of a token's lifetime that passes before its renewal.
	RefreshFactor    = "sasl.login.refresh.window.factor"
	refreshJitter    = "sasl.login.refresh.window.jitter"
	refreshMinPeriod = "sasl.login.refresh.min.period.seconds"
	refreshBuffer    = "sasl.login.refresh.buffer.seconds"
	loginBackoff     = "sasl.login.retry.backoff.ms"
	loginMaxBackoff  = "sasl.login.retry.backoff.max.ms"
)

// tokenSettings are the settings that a token and its renewal depend on.
var tokenSettings = []string{
	tokenURL, RefreshFactor, refreshJitter, refreshMinPeriod, refreshBuffer, loginBackoff, loginMaxBackoff, retrieverClass,
	"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret",
	"sasl.oauthbearer.scope", "sasl.oauthbearer.header.urlencode",
	assertionFile, assertionKey, assertionPassphrase, assertionTemplate, assertionAlgorithm,
	assertionIssuer, assertionSubject, assertionAudience, assertionExpiry, assertionNotBefore, assertionID,
}

// Source returns a current token. It blocks only if it has no valid one; any goroutine may call it.
type Source func() (string, error)

// NewSource returns the equivalent of OAuthBearerLoginCallbackHandler: the client credentials
// grant, the JWT bearer grant, or a token in a file.
func NewSource(o Options) (Source, error) {
	s := o.Settings
	e, err := o.endpoint(tokenURL)
	err = cmp.Or(s.CheckClass(retrieverClass, jwtBearerRetriever,
		kafkaClasses+"DefaultJwtRetriever", kafkaClasses+"ClientCredentialsJwtRetriever", kafkaClasses+"FileJwtRetriever"), err)
	if err != nil {
		return nil, err
	}
	if e.client == nil {
		return func() (string, error) {
			token, err := e.get(context.Background())
			return strings.TrimSpace(string(token)), err
		}, nil
	}
	if _, err := o.grant(); err != nil { // a mistake in the settings stops the start
		return nil, err
	}
	window := refresh.Window{MinPeriod: duration.Seconds(s.Long(refreshMinPeriod)), Buffer: duration.Seconds(s.Long(refreshBuffer))}
	window.Factor, _ = strconv.ParseFloat(s.String(RefreshFactor), 64)
	window.Jitter, _ = strconv.ParseFloat(s.String(refreshJitter), 64)
	cache := refresh.Open(o.Lease, o.cacheKey("", tokenSettings...), refresh.Source[string]{
		Dependency: refresh.TokenEndpoint, Address: e.address(), Backoff: s.Millis(loginBackoff), MaxBackoff: s.Millis(loginMaxBackoff),
		Fetch: func(ctx context.Context, _ string) (refresh.Item[string], error) {
			token, expires, err := o.retrieve(ctx, e)
			return refresh.Item[string]{Value: token, RenewAt: window.RenewAt(expires), Expires: expires}, e.wrap(err)
		},
	})
	return func() (string, error) { return cache.Get("") }, nil
}

func (o Options) retrieve(ctx context.Context, e *endpoint) (token string, expires time.Time, err error) {
	g, err := o.grant()
	if err != nil {
		return "", expires, err
	}
	body, err := e.post(ctx, g)
	if err != nil {
		return "", expires, err
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return "", expires, errors.New("the response is empty")
	}
	var response struct {
		AccessToken string `json:"access_token"`
		IDToken     string `json:"id_token"`
	}
	var claims jwt.Claims
	_ = json.Unmarshal(body, &response) // a malformed response leaves the token empty
	token = strings.TrimSpace(cmp.Or(response.AccessToken, response.IDToken))
	if payload, err := unverifiedPayload(token); err != nil || json.Unmarshal(payload, &claims) != nil || claims.Expiry == nil {
		return "", expires, fmt.Errorf("%w: the response has no JWT with an expiry in access_token or id_token", refresh.ErrRefused)
	}
	return token, claims.Expiry.Time(), nil
}
