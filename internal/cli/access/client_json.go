package access

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/ottla-io/ottla/internal/security/certs"
)

// A client file in JSON is for the libraries that read no file of Java or librdkafka. It has librdkafka's keys, and the CA inline.

const jsonAuthorities = "ssl.ca.pem"

func (l *login) forJSON() (string, error) {
	return l.jsonWithTrust(map[string]any{
		"bootstrap.servers": strings.Join(l.servers, ","), "security.protocol": l.protocol,
		"sasl.mechanism": l.mechanism, "sasl.username": l.user, "sasl.password": l.password,
	})
}

// jsonWithTrust returns the text of some settings and the login's authorities.
func (l *login) jsonWithTrust(settings map[string]any) (string, error) {
	settings = maps.Clone(settings)
	if len(l.trust.pem) > 0 {
		settings[jsonAuthorities] = string(l.trust.pem)
	}
	text, err := json.MarshalIndent(settings, "", "  ")
	return string(text) + "\n", err
}

// readForJSON returns the settings that are strings.
func (o *original) readForJSON(text []byte) (map[string]string, error) {
	var values map[string]json.RawMessage // so that a copy keeps the user's own values exactly
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, err
	}
	o.library = jsonClient
	o.settings = map[string]any{}
	props := map[string]string{}
	for key, value := range values {
		o.settings[key] = value
		var s string
		if json.Unmarshal(value, &s) == nil {
			props[key] = s
		}
	}
	o.user = props["sasl.username"]
	o.password = props["sasl.password"]
	o.trust.pem = certs.EncodeCertificates(certs.ParseCertificates([]byte(props[jsonAuthorities]))...)
	return props, nil
}
