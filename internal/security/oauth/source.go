package oauth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// Source returns a current token. It may block; any goroutine may call it.
type Source func() (string, error)

// NewSource returns the equivalent of OAuthBearerLoginCallbackHandler: the client credentials
// grant, or a token in a file.
func NewSource(o Options) (Source, error) {
	s := o.Settings
	e, err := o.endpoint("sasl.oauthbearer.token.endpoint.url")
	err = cmp.Or(s.CheckClass("sasl.oauthbearer.jwt.retriever.class",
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
	c := &clientCredentials{
		Options: o, endpoint: e,
		id:     cmp.Or(s.String("sasl.oauthbearer.client.credentials.client.id"), o.Module["clientId"]),
		secret: cmp.Or(s.String("sasl.oauthbearer.client.credentials.client.secret"), o.Module["clientSecret"]),
	}
	if c.id == "" || c.secret == "" {
		return nil, errors.New("set sasl.oauthbearer.client.credentials.client.id and .client.secret: Ottla does not have sasl.oauthbearer.assertion.*")
	}
	if s.Bool("sasl.oauthbearer.header.urlencode") {
		c.id, c.secret = url.QueryEscape(c.id), url.QueryEscape(c.secret)
	}
	return c.current, nil
}

// clientCredentials retrieves a token when a login needs one, and keeps it for most of its lifetime.
type clientCredentials struct {
	Options
	endpoint   *endpoint
	id, secret string

	mu               sync.Mutex
	token            string
	refresh, expires time.Time
}

func (c *clientCredentials) current() (string, error) {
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

func (c *clientCredentials) retrieve() error {
	form := url.Values{"grant_type": {"client_credentials"}}
	if scope := cmp.Or(c.Settings.String("sasl.oauthbearer.scope"), c.Module["scope"]); scope != "" {
		form.Set("scope", scope)
	}
	req, err := http.NewRequest(http.MethodPost, c.endpoint.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.SetBasicAuth(c.id, c.secret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	body, err := c.endpoint.read(c.endpoint.client.Do(req))
	if err != nil {
		return err
	}
	var response struct {
		AccessToken string `json:"access_token"`
	}
	var claims jwt.Claims
	_ = json.Unmarshal(body, &response) // a malformed response leaves the token empty
	if payload, err := unverifiedPayload(response.AccessToken); err != nil || json.Unmarshal(payload, &claims) != nil || claims.Expiry == nil {
		return fmt.Errorf("%w: the response has no JWT with an expiry in access_token", errPermanent)
	}
	factor, _ := strconv.ParseFloat(c.Settings.String("sasl.login.refresh.window.factor"), 64)
	c.token, c.expires = response.AccessToken, claims.Expiry.Time()
	c.refresh = time.Now().Add(time.Duration(factor * float64(time.Until(c.expires))))
	return nil
}
