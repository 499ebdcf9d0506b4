package sasl

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/security/oauth"
)

const (
	oauthValidatorHandler = kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler"
	oauthLoginHandler     = kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler"
	strimziValidator      = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler"
)

var oauthMechanism = mechanism{
	module: kafkaSecurity + "oauthbearer.OAuthBearerLoginModule",
	handlers: []string{
		oauthValidatorHandler, oauthLoginHandler, iamOAuthHandler, strimziValidator,
		kafkaSecurity + "oauthbearer.internals.OAuthBearerRefreshingLogin",
		kafkaSecurity + "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
		kafkaSecurity + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
		kafkaSecurity + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
	},
	server: oauthServer, client: oauthClient,
}

// bearerMessage is the client's message (RFC 7628): an authorization id, and the token among extensions.
var bearerMessage = regexp.MustCompile(`^n,(?:a=([^,]*))?,\x01(?:[A-Za-z]+=[^\x01]*\x01)*?auth=(?i:bearer) +([^\x01]+)\x01(?:[A-Za-z]+=[^\x01]*\x01)*\x01$`)

const invalidToken Rejection = `{"status":"invalid_token"}`

func (o Options) oauth(module map[string]string) oauth.Options {
	return oauth.Options{Settings: o.Settings, Module: module, Log: o.Log, Lease: o.Lease, Prefetch: o.Starting, DynamicModule: o.DynamicModules}
}

func oauthServer(o Options, options map[string]string) (Server, error) {
	if o.names(iamOAuthHandler, "sasl.server.callback.handler.class", "sasl.login.callback.handler.class", "sasl.login.class") {
		return nil, errors.New("only Amazon MSK can verify the tokens of " + iamOAuthHandler)
	}
	v, err := o.newValidator(options)
	return func() ServerStep { return (&bearerExchange{validator: v}).step }, err
}

// validator returns the user of a valid token, and when the token expires.
type validator interface {
	Validate(token string) (user string, expires time.Time, err error)
}

func (o Options) newValidator(options map[string]string) (validator, error) {
	const key = "sasl.server.callback.handler.class"
	switch handler := o.Settings.String(key); {
	case handler == strimziValidator:
		return oauth.NewStrimziValidator(o.oauth(options))
	case handler == oauthValidatorHandler || o.Settings.String("sasl.oauthbearer.jwks.endpoint.url") != "":
		return oauth.NewValidator(o.oauth(options))
	}
	for _, other := range []string{"sasl.login.callback.handler.class", "sasl.login.class"} {
		if o.names(strimziValidator, other) || o.names(oauthValidatorHandler, other) {
			return nil, fmt.Errorf("%s names a validator, so nothing would verify tokens; move it to %s", other, key)
		}
	}
	return oauth.NewUnsecuredValidator(o.oauth(options))
}

// bearerExchange is the server side of one authentication.
type bearerExchange struct {
	validator validator
	failure   error // the client has been told, and has to acknowledge it
}

func (x *bearerExchange) step(message []byte) ([]byte, *Identity, error) {
	if x.failure != nil {
		return nil, nil, x.failure
	}
	m := bearerMessage.FindStringSubmatch(string(message))
	if m == nil {
		return nil, nil, errors.New("the OAUTHBEARER message is malformed")
	}
	user, expires, err := x.validator.Validate(m[2])
	switch {
	case err != nil:
		x.failure = fmt.Errorf("%w: %w", invalidToken, err)
		return []byte(invalidToken), nil, nil
	case m[1] != "" && m[1] != user:
		return nil, nil, errOtherAuthorizationID
	}
	return []byte{}, &Identity{User: user, Expires: expires}, nil
}

// names reports whether one of some settings has a class as its value.
func (o Options) names(class string, keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return o.Settings.String(key) == class })
}

func oauthClient(o Options, options map[string]string) (Client, error) {
	if o.names(iamOAuthHandler, "sasl.client.callback.handler.class", "sasl.login.callback.handler.class") {
		tokenFor, err := iamTokens(o, options)
		return bearerClient(tokenFor, ""), err
	}
	newSource, prefix := oauth.NewUnsecuredSource, "unsecuredLoginExtension_"
	if o.Settings.String("sasl.login.callback.handler.class") == oauthLoginHandler {
		newSource, prefix = oauth.NewSource, "extension_"
	}
	source, err := newSource(o.oauth(options))
	extensions := ""
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			extensions += name + "=" + options[key] + "\x01"
		}
	}
	return bearerClient(func(string) (string, error) { return source() }, extensions), err
}

func bearerClient(tokenFor func(host string) (string, error), extensions string) Client {
	return func(host string) ClientStep {
		sent := false
		return func(reply []byte) ([]byte, error) {
			switch {
			case sent && len(reply) > 0:
				return []byte{1}, nil // acknowledges the error, which the server then repeats
			case sent:
				return nil, nil
			}
			sent = true
			token, err := tokenFor(host)
			return []byte("n,,\x01auth=Bearer " + token + "\x01" + extensions + "\x01"), err
		}
	}
}
