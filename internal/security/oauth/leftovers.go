package oauth

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

const (
	handlerKey       = "sasl.server.callback.handler.class"
	unsecuredHandler = kafkaClasses + "internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
	strimziPrefix    = "oauth."
	strimziJWKS      = "oauth.jwks.endpoint.uri"
)

// checkUnsecured fails unless the configuration asks for unsigned tokens: it names the unsecured
// handler, or one of its options and nothing that belongs to an identity provider. That validator is
// Kafka's default, so a forgotten JWKS URL or a deleted handler selects it.
func (o Options) checkUnsecured() error {
	const remedy = "nothing would verify tokens, so any client could claim any user. Set " + jwksURL +
		", or name a validator in " + handlerKey + ". For unsigned tokens, "
	hasOwnOption := false
	for _, option := range slices.Sorted(maps.Keys(o.Module)) {
		isUnsecured := strings.HasPrefix(option, "unsecuredLogin") || strings.HasPrefix(option, "unsecuredValidator")
		if !isUnsecured && option != "debug" { // any JAAS module takes that
			return fmt.Errorf("the JAAS option %.100s belongs to a handler that is not set: %sremove the option", option, remedy)
		}
		hasOwnOption = hasOwnOption || isUnsecured
	}
	if o.Settings.String(handlerKey) == unsecuredHandler {
		return nil
	}
	if name := o.signOfProvider(); name != "" {
		return fmt.Errorf("%s is set, but %sset the handler to %s", name, remedy, unsecuredHandler)
	}
	if !hasOwnOption {
		return fmt.Errorf("%sset the handler to %s", remedy, unsecuredHandler)
	}
	return nil
}

// signOfProvider names a setting or a variable that only an identity provider's tokens need.
func (o Options) signOfProvider() string {
	for _, key := range []string{"sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.token.endpoint.url"} {
		if o.Settings.String(key) != "" {
			return key
		}
	}
	if key := "sasl.oauthbearer.jwt.validator.class"; o.Settings.CheckClass(key, kafkaClasses+"DefaultJwtValidator") != nil {
		return key
	}
	if key := "principal.builder.class"; strings.HasPrefix(o.Settings.String(key), "io.strimzi.") {
		return key
	}
	for _, claim := range []string{"sub", "scope"} {
		key := "sasl.oauthbearer." + claim + ".claim.name"
		if name := o.Settings.String(key); name != "" && name != claim {
			return key
		}
	}
	for _, option := range []string{
		strimziJWKS, "oauth.introspection.endpoint.uri", "oauth.valid.issuer.uri",
		"oauth.check.audience", "oauth.check.issuer", "oauth.username.claim", "oauth.custom.claim.check",
	} {
		if _, ok := processOption(option); ok {
			return option + " (in the environment or in KAFKA_OPTS)"
		}
	}
	return ""
}

// checkNoStrimziOptions keeps Kafka's validator from ignoring a restriction that Strimzi's enforced.
func (o Options) checkNoStrimziOptions() error {
	var unused []string
	for _, option := range slices.Sorted(maps.Keys(o.Module)) {
		name, isStrimzis := strings.CutPrefix(option, strimziPrefix)
		if !isStrimzis {
			continue
		}
		if !o.restrictsNothing(name, o.Module[option]) {
			return fmt.Errorf("the JAAS option %.100s belongs to Strimzi's validator, and would be ignored: "+
				"remove it, or restore %s", option, handlerKey)
		}
		unused = append(unused, option)
	}
	if len(unused) > 0 {
		o.Log.Warn("Options of Strimzi's OAuth validator have no effect", "options", unused)
	}
	return nil
}

// restrictsNothing reports whether Kafka's validator admits nobody whom one of Strimzi's options would keep out.
func (o Options) restrictsNothing(name, value string) bool {
	switch name {
	case "client.id": // it is the audience, if that is checked
		check, isSet := processOption(strimziPrefix + "check.audience")
		return !isSet || strings.EqualFold(check, "false")
	case "check.audience", "check.issuer", "check.access.token.type":
		return strings.EqualFold(value, "false")
	case "jwks.endpoint.uri":
		return value == o.Settings.String(jwksURL)
	case "valid.issuer.uri":
		return value == o.Settings.String("sasl.oauthbearer.expected.issuer")
	case "client.secret", "server.bearer.token", "server.bearer.token.location", "jwks.refresh.seconds",
		"connect.timeout.seconds", "read.timeout.seconds", "fail.fast":
		return true
	}
	return strimziUses[name] == noEffect
}

// processOption returns an option that Strimzi's library takes from outside the JAAS configuration:
// from a system property, or from a variable such as OAUTH_JWKS_ENDPOINT_URI.
func processOption(option string) (value string, ok bool) {
	value, ok = config.SystemProperty(option)
	if ok {
		return value, true
	}
	value, ok = os.LookupEnv(strings.ToUpper(strings.ReplaceAll(option, ".", "_")))
	if ok {
		return value, true
	}
	return os.LookupEnv(option)
}
