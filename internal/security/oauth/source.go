package oauth

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// Source returns a current token. It may block; any goroutine may call it.
type Source func() (string, error)

// NewSource returns the equivalent of OAuthBearerLoginCallbackHandler: the client credentials
// grant, the JWT bearer grant, or a token in a file.
func NewSource(o Options) (Source, error) {
	s := o.Settings
	e, err := o.endpoint("sasl.oauthbearer.token.endpoint.url")
	err = cmp.Or(s.CheckClass(retrieverClass, jwtBearerRetriever,
		kafkaClasses+"DefaultJwtRetriever", kafkaClasses+"ClientCredentialsJwtRetriever", kafkaClasses+"FileJwtRetriever"), err)
	if err != nil {
		return nil, err
	}
	if e.client == nil {
		return func() (string, error) {
			token, err := e.get()
			return strings.TrimSpace(string(token)), err
		}, nil
	}
	if _, err := o.grant(); err != nil { // a mistake in the settings stops the start
		return nil, err
	}
	return (&tokenCache{Options: o, endpoint: e}).current, nil
}

// tokenCache retrieves a token when a login needs one, and keeps it for most of its lifetime.
type tokenCache struct {
	Options
	endpoint *endpoint

	mu               sync.Mutex
	token            string
	refresh, expires time.Time
}

func (c *tokenCache) current() (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch now := time.Now(); {
	case !now.Before(c.expires):
		err := c.endpoint.retry(c.Settings.Millis("sasl.login.retry.backoff.ms"), c.Settings.Millis("sasl.login.retry.backoff.max.ms"), c.retrieve)
		return c.token, err
	case now.After(c.refresh):
		if err := c.retrieve(); err != nil {
			c.refresh = time.Now().Add(time.Until(c.expires) / 2)
			c.Log.Warn("The OAuth token could not be refreshed", "expires", c.expires, "err", err)
		}
	}
	return c.token, nil
}

func (c *tokenCache) retrieve() error {
	g, err := c.grant()
	if err != nil {
		return err
	}
	body, err := c.endpoint.post(g)
	if err != nil {
		return err
	}
	var response struct {
		AccessToken string `json:"access_token"`
		IDToken     string `json:"id_token"`
	}
	var claims jwt.Claims
	_ = json.Unmarshal(body, &response) // a malformed response leaves the token empty
	token := strings.TrimSpace(cmp.Or(response.AccessToken, response.IDToken))
	if payload, err := unverifiedPayload(token); err != nil || json.Unmarshal(payload, &claims) != nil || claims.Expiry == nil {
		return fmt.Errorf("%w: the response has no JWT with an expiry in access_token or id_token", errPermanent)
	}
	factor, _ := strconv.ParseFloat(c.Settings.String("sasl.login.refresh.window.factor"), 64)
	c.token, c.expires = token, claims.Expiry.Time()
	c.refresh = time.Now().Add(time.Duration(factor * float64(time.Until(c.expires))))
	return nil
}
