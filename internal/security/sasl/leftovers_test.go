package sasl

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/jaas"
)

type pairs = map[string]string

func bearerServer(settings, options pairs) (Server, error) {
	return NewServer(Options{
		Mechanism: "OAUTHBEARER", Settings: config.ClientView(settings), Log: slog.New(slog.DiscardHandler),
		Modules: []jaas.Module{{Class: oauthMechanism.module, Options: options}},
	})
}

func TestLeftoversNeverAdmitUnsignedTokens(t *testing.T) {
	const (
		handler   = "sasl.server.callback.handler.class"
		unsecured = kafkaSecurity + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
		issuer    = "sasl.oauthbearer.expected.issuer"
	)
	for name, c := range map[string]struct {
		settings, options, environment pairs
		refusal                        string
	}{
		"nothing":           {refusal: "nothing would verify tokens"},
		"unsecured options": {options: pairs{"unsecuredLoginStringClaim_sub": "a", "unsecuredValidatorRequiredScope": "b"}},
		"deliberate":        {settings: pairs{handler: unsecured, issuer: "of another listener"}},
		"debug":             {options: pairs{"unsecuredLoginStringClaim_sub": "a", "debug": "false"}},
		"Strimzi":           {options: pairs{"unsecuredLoginStringClaim_sub": "a", "oauth.jwks.endpoint.uri": "x"}, refusal: "oauth.jwks.endpoint.uri"},
		"another handler":   {options: pairs{"publicKeyPath": "x"}, refusal: "publicKeyPath"},
		"named, with option": {
			settings: pairs{handler: unsecured}, options: pairs{"oauth.introspection.endpoint.uri": "x"}, refusal: "oauth.introspection.endpoint.uri",
		},
		"issuer":          {settings: pairs{issuer: "x"}, refusal: issuer},
		"validator class": {settings: pairs{"sasl.oauthbearer.jwt.validator.class": "com.example.V"}, refusal: "jwt.validator.class"},
		"claim":           {settings: pairs{"sasl.oauthbearer.sub.claim.name": "email"}, refusal: "sub.claim.name"},
		"check":           {environment: pairs{"OAUTH_CHECK_AUDIENCE": "true"}, refusal: "oauth.check.audience"},
		"builder":         {settings: pairs{"principal.builder.class": "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder"}, refusal: "principal.builder.class"},
		"variable":        {environment: pairs{"OAUTH_JWKS_ENDPOINT_URI": "x"}, refusal: "oauth.jwks.endpoint.uri"},
		"system property": {environment: pairs{"KAFKA_OPTS": "-Doauth.valid.issuer.uri=x"}, refusal: "oauth.valid.issuer.uri"},
		"Kafka's validator": {
			settings: pairs{"sasl.oauthbearer.jwks.endpoint.url": "file:/keys"}, options: pairs{"oauth.custom.claim.check": "x"}, refusal: "oauth.custom.claim.check",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for key, value := range c.environment {
				t.Setenv(key, value)
			}
			_, err := bearerServer(c.settings, c.options)
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want a refusal that names %q", err, c.refusal)
			}
		})
	}
}
