package oauth

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

const (
	retrieverClass     = "sasl.oauthbearer.jwt.retriever.class"
	jwtBearerRetriever = kafkaClasses + "JwtBearerJwtRetriever"
)

// grant is the content of a token request.
type grant struct {
	form       url.Values
	id, secret string // for basic authentication, if there is no assertion
}

// grant selects as Kafka does: the retriever class selects the JWT bearer grant, and in the client
// credentials grant an assertion takes precedence over a secret.
func (o Options) grant() (g grant, err error) {
	s := o.Settings
	id := cmp.Or(s.String("sasl.oauthbearer.client.credentials.client.id"), config.Trim(o.Module["clientId"]))
	scope := cmp.Or(s.String("sasl.oauthbearer.scope"), config.Trim(o.Module["scope"]))
	var signed string
	switch {
	case s.String(retrieverClass) == jwtBearerRetriever:
		signed, err = assertion(s, time.Now())
		g.form = url.Values{
			"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {signed}, "scope": {s.String("sasl.oauthbearer.scope")},
		}
	case s.String(assertionFile) != "" || s.String(assertionIssuer) != "":
		signed, err = assertion(s, time.Now())
		g.form = url.Values{
			"grant_type": {"client_credentials"}, "client_id": {id}, "scope": {scope},
			"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}, "client_assertion": {signed},
		}
	default:
		g, err = o.secretGrant(id, scope)
	}
	maps.DeleteFunc(g.form, func(_ string, values []string) bool { return values[0] == "" })
	return g, err
}

func (o Options) secretGrant(id, scope string) (grant, error) {
	secret := cmp.Or(o.Settings.String("sasl.oauthbearer.client.credentials.client.secret"), config.Trim(o.Module["clientSecret"]))
	if id == "" || secret == "" {
		return grant{}, errors.New("set sasl.oauthbearer.client.credentials.client.id and .client.secret, or " + assertionIssuer + ", or " + assertionFile)
	}
	form := url.Values{"scope": {scope}}
	if o.Settings.Bool("sasl.oauthbearer.header.urlencode") {
		id, secret = url.QueryEscape(id), url.QueryEscape(secret)
	} else if parsed, err := url.ParseQuery("scope=" + scope); err == nil {
		form = parsed // Kafka sends the scope unencoded, so it may hold %20 or &audience=
	}
	form.Set("grant_type", "client_credentials")
	return grant{form, id, secret}, nil
}

// post sends a token request, and returns the body of the response.
func (e *endpoint) post(ctx context.Context, g grant) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), strings.NewReader(g.form.Encode()))
	if err != nil {
		return nil, err
	}
	if g.secret != "" {
		req.SetBasicAuth(g.id, g.secret)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	return e.read(e.client.Do(req))
}
