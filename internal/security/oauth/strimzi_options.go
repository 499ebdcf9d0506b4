package oauth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// optionUse is what Ottla does with an option of Strimzi's validator.
type optionUse int8

const (
	refused  optionUse = iota // it decides who gets in, or is unknown
	mapped                    // it has the effect that it has in Strimzi's library
	noEffect                  // it admits and refuses nobody who shows a signed token
)

// strimziUses has the options of Strimzi's library 0.18, without their prefix. The refused ones are
// listed so that they are also found in the environment.
var strimziUses = map[string]optionUse{
	"jwks.endpoint.uri": mapped, "jwks.refresh.seconds": mapped, "jwks.expiry.seconds": mapped, "jwks.ignore.key.use": mapped,
	"valid.issuer.uri": mapped, "check.issuer": mapped, "check.audience": mapped, "client.id": mapped, "client.secret": mapped,
	"check.access.token.type": mapped, "validation.skip.type.check": mapped, "access.token.is.jwt": mapped,
	"username.claim": mapped, "username.prefix": mapped, "fallback.username.claim": mapped, "fallback.username.prefix": mapped,
	"ssl.truststore.location": mapped, "ssl.truststore.certificates": mapped, "ssl.truststore.password": mapped,
	"ssl.truststore.type": mapped, "ssl.endpoint.identification.algorithm": mapped, "server.bearer.token": mapped,
	"connect.timeout.seconds": mapped, "read.timeout.seconds": mapped, "fail.fast": mapped, "server.bearer.token.location": mapped,

	"jwks.refresh.min.pause.seconds": noEffect, "http.retries": noEffect, "http.retry.pause.millis": noEffect,
	"include.accept.header": noEffect, "ssl.secure.random.implementation": noEffect, "enable.metrics": noEffect, "config.id": noEffect,
	"crypto.provider.bouncycastle": noEffect, "crypto.provider.bouncycastle.position": noEffect,
	"groups.claim": noEffect, "groups.claim.delimiter": noEffect, // only a custom authorizer reads groups
	"token.endpoint.uri": noEffect, "scope": noEffect, "audience": noEffect, // of a client

	"introspection.endpoint.uri": refused, "introspection.token.param.name": refused, "userinfo.endpoint.uri": refused,
	"valid.token.type": refused, "custom.claim.check": refused, "force.jsonpath.username.extraction": refused,
	"tokens.not.jwt": refused,
}

// strimziOptions reads the options by their names without the prefix, and collects their problems.
type strimziOptions struct {
	values   map[string]string
	problems []error
}

// strimziOptions merges the login module's options with those of the process, which win.
func (o Options) strimziOptions() *strimziOptions {
	s := &strimziOptions{values: map[string]string{}}
	var unused []string
	for _, option := range slices.Sorted(maps.Keys(o.Module)) {
		name, isStrimzis := strings.CutPrefix(option, strimziPrefix)
		switch {
		case isStrimzis:
			s.values[name] = o.Module[option]
		case !isLoginOption(option):
			s.failf("the JAAS option %.100s does not belong to Strimzi's validator; remove it", option)
		}
	}
	for name := range strimziUses {
		if value, ok := processOption(strimziPrefix + name); ok {
			s.values[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.values)) {
		switch strimziUses[name] {
		case refused:
			s.failf("oauth.%.100s is not supported, and ignoring it could admit other clients: Ottla checks a token's signature, "+
				"issuer, audience and type. Remove it, set %s, and restrict the users with ACLs", name, strimziJWKS)
		case noEffect:
			unused = append(unused, strimziPrefix+name)
		case mapped:
		}
	}
	if len(unused) > 0 {
		o.Log.Warn("Options of Strimzi's OAuth validator have no effect", "options", unused)
	}
	return s
}

// isLoginOption reports whether one of Kafka's login handlers, which share the module, reads an option.
func isLoginOption(option string) bool {
	return slices.Contains([]string{"clientId", "clientSecret", "scope"}, option) ||
		strings.HasPrefix(option, "unsecuredLogin") || strings.HasPrefix(option, "extension_") || strings.HasPrefix(option, "ssl.")
}

func (s *strimziOptions) failf(format string, args ...any) {
	s.problems = append(s.problems, fmt.Errorf(format, args...))
}

func (s *strimziOptions) err() error { return errors.Join(s.problems...) }

func (s *strimziOptions) has(name string) bool {
	_, given := s.values[name]
	return given
}

func (s *strimziOptions) flag(name string, fallback bool) bool {
	if !s.has(name) {
		return fallback
	}
	value := strings.ToLower(s.values[name])
	isTrue := slices.Contains([]string{"true", "yes", "y", "1"}, value)
	if !isTrue && !slices.Contains([]string{"false", "no", "n", "0"}, value) {
		s.failf("oauth.%s must be true or false", name)
	}
	return isTrue
}

func (s *strimziOptions) seconds(name string, fallback time.Duration) time.Duration {
	if !s.has(name) {
		return fallback
	}
	n, err := strconv.ParseInt(s.values[name], 10, 32)
	if err != nil || n <= 0 {
		s.failf("oauth.%s must be a positive number", name)
	}
	return duration.Seconds(n)
}

// requires notes a problem if an option is set without another.
func (s *strimziOptions) requires(name, other string) {
	if s.has(name) && s.values[other] == "" {
		s.failf("oauth.%s needs oauth.%s", name, other)
	}
}

// trustSettings translates the trust store's options into Kafka's ssl.* settings.
func (s *strimziOptions) trustSettings() map[string]string {
	const location, inline, password, kind = "ssl.truststore.location", "ssl.truststore.certificates", "ssl.truststore.password", "ssl.truststore.type"
	names := []string{location, password, kind}
	switch isPEM := strings.EqualFold(s.values[kind], "PEM"); {
	case isPEM && s.has(inline):
		names = []string{inline, kind}
	case s.has(inline):
		s.failf("oauth.%s needs oauth.%s=PEM", inline, kind)
	case !s.has(location):
		names = nil
	}
	settings := map[string]string{}
	for _, name := range names {
		if s.has(name) {
			settings[name] = s.values[name]
		}
	}
	const hostCheck = "ssl.endpoint.identification.algorithm"
	if s.has(hostCheck) && s.values[hostCheck] == "" { // any other value checks the host name
		settings[hostCheck] = ""
	}
	return settings
}
