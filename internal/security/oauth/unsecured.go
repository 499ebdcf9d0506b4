package oauth

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// NewUnsecuredValidator returns Kafka's default validator, which is meant for development: it
// believes any unsigned token.
func NewUnsecuredValidator(o Options) (*Validator, error) {
	if err := o.checkUnsecured(); err != nil {
		return nil, err
	}
	o.Log.Warn("OAUTHBEARER accepts unsigned tokens, so any client can claim any user: set sasl.oauthbearer.jwks.endpoint.url")
	skew, err := strconv.Atoi(cmp.Or(o.Module["unsecuredValidatorAllowableClockSkewMs"], "0"))
	if err != nil {
		return nil, fmt.Errorf("unsecuredValidatorAllowableClockSkewMs: %w", err)
	}
	return &Validator{
		verify: func(token string) ([]byte, error) {
			if !strings.HasSuffix(token, ".") {
				return nil, errors.New("the token is signed, but sasl.oauthbearer.jwks.endpoint.url is not set")
			}
			return unverifiedPayload(token)
		},
		unsecured:     true,
		skew:          duration.Millis(skew),
		subjectClaim:  cmp.Or(o.Module["unsecuredValidatorPrincipalClaimName"], "sub"),
		scopeClaim:    cmp.Or(o.Module["unsecuredValidatorScopeClaimName"], "scope"),
		requiredScope: strings.Fields(o.Module["unsecuredValidatorRequiredScope"]),
	}, nil
}

func unverifiedPayload(token string) ([]byte, error) {
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return nil, errors.New("the token is not a JWT")
	}
	return base64.RawURLEncoding.DecodeString(parts[1])
}

// NewUnsecuredSource makes unsigned tokens from the unsecuredLogin options of the login module.
func NewUnsecuredSource(o Options) (Source, error) {
	lifetime, err := strconv.ParseInt(cmp.Or(o.Module["unsecuredLoginLifetimeSeconds"], "3600"), 10, 32)
	if err != nil {
		return nil, fmt.Errorf("unsecuredLoginLifetimeSeconds: %w", err)
	}
	fixed := map[string]json.RawMessage{}
	for key, value := range o.Module {
		switch kind, name, _ := strings.Cut(key, "_"); {
		case kind == "unsecuredLoginStringClaim":
			fixed[name], _ = json.Marshal(value)
		case kind == "unsecuredLoginNumberClaim":
			fixed[name] = json.RawMessage(value)
		case kind == "unsecuredLoginListClaim" && value != "": // the first character is the delimiter
			fixed[name], _ = json.Marshal(strings.Split(value[1:], value[:1]))
		}
	}
	if len(fixed) == 0 {
		return nil, errors.New("set sasl.login.callback.handler.class to " + kafkaClasses + "OAuthBearerLoginCallbackHandler, or the JAAS option unsecuredLoginStringClaim_sub")
	}
	return func() (string, error) {
		claims, now := maps.Clone(fixed), time.Now().Unix()
		claims["iat"], claims["exp"] = strconv.AppendInt(nil, now, 10), strconv.AppendInt(nil, now+lifetime, 10)
		payload, err := json.Marshal(claims)
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
	}, nil
}
