package sasl

import (
	"fmt"
	"slices"
)

// BelongsToOther reports whether a class is a built-in callback handler or login of some mechanism,
// but not of the given one.
func BelongsToOther(class, mechanism string) bool {
	for _, m := range mechanisms {
		if slices.Contains(m.handlers, class) {
			return !slices.Contains(mechanisms[mechanism].handlers, class)
		}
	}
	return false
}

// remedies say what replaces the classes of Strimzi's OAuth library that Ottla lacks.
var remedies = map[string]string{
	"io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler": "to log in, use " + oauthLoginHandler +
		" with sasl.oauthbearer.token.endpoint.url and the JAAS options clientId and clientSecret; a listener for clients needs no login handler",
	"io.strimzi.kafka.oauth.server.plain.JaasServerOauthOverPlainValidatorCallbackHandler": "move the clients to OAUTHBEARER or SCRAM",
}

// withRemedy adds a way out to the refusal of a class, if one is known.
func withRemedy(err error, class string) error {
	if remedy := remedies[class]; remedy != "" {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	return err
}
