package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
)

// settingName matches the keys that are safe to print. Any other may be a piece of a password or of a
// private key, from a value whose line lacks its backslash.
var settingName = regexp.MustCompile(`^(acks|retries|[a-z]+(\.[a-z]+)+)$`)

// readSourceConfig returns the settings of --source-config that a mirror uses, and warns of the others.
func readSourceConfig(file string, warnings io.Writer) (map[string]string, error) {
	const uses = "a mirror uses only TLS, SASL, config providers and client.id"
	properties, err := readForBrokers(file)
	strays := 0
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		switch {
		case key == "security.protocol", key == "client.id":
			continue
		case strings.HasPrefix(key, "ssl."), strings.HasPrefix(key, "sasl."):
			if reason := whyUnused(key, properties["security.protocol"]); reason != "" {
				fmt.Fprintf(warnings, "Warning: %q in --source-config has no effect; %s.\n", key, reason)
			}
			continue
		case strings.HasPrefix(key, "config.providers"): // they have done their work
		case settingName.MatchString(key):
			fmt.Fprintf(warnings, "Warning: %q in --source-config has no effect; %s.\n", key, uses)
		default:
			strays++
		}
		delete(properties, key)
	}
	if strays > 0 {
		fmt.Fprintf(warnings, "Warning: --source-config has lines that are no settings, %d in all, which are not shown because they may hold a secret; "+
			"write keys in lower case, and end a line with \\ to continue its value.\n", strays)
	}
	return properties, err
}

// readForBrokers reads a properties file, and resolves its placeholders except those of the brokers' provider. The
// file may declare that one for verify.
func readForBrokers(file string) (map[string]string, error) {
	properties, err := admin.ReadUnresolved(file)
	var entries []config.Entry
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if !strings.HasPrefix(key, "config.providers.mirror.") {
			entries = append(entries, config.Entry{Key: key, Value: properties[key]})
		}
	}
	entries, problems := config.Resolve(entries)
	for _, e := range entries {
		properties[e.Key] = e.Value
	}
	return properties, errors.Join(append(problems, err)...)
}

// whyUnused returns why a TLS or SASL setting has no effect with a security protocol, or "".
func whyUnused(key, protocol string) string {
	layer, _, _ := strings.Cut(key, ".")
	protocol = strings.ToUpper(cmp.Or(config.Trim(protocol), config.Plaintext))
	isClientOnly := key == "sasl.mechanism" || key == "sasl.oauthbearer.header.urlencode"
	switch def := config.Lookup(config.ScopeNode, key); {
	case def == nil && !isClientOnly && config.Nearest(key) != "":
		return "it may be a misspelling of " + config.Nearest(key)
	case def == nil && !isClientOnly:
		return "Kafka's clients have no such setting"
	case def != nil && def.Status != config.Effective:
		return def.Reason
	case !strings.Contains(protocol, strings.ToUpper(layer)):
		return "security.protocol is " + protocol
	}
	return ""
}
