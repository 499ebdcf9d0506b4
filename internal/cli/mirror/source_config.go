package mirror

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// settingName matches the keys that are safe to print. Any other may be a piece of a password or of a
// private key, from a value whose line lacks its backslash.
var settingName = regexp.MustCompile(`^(acks|retries|[a-z]+(\.[a-z]+)+)$`)

// readSourceConfig returns the settings of --source-config that a mirror uses, and warns of the others.
func readSourceConfig(file string, warnings io.Writer) (map[string]string, error) {
	const uses = "a mirror uses only TLS, SASL, config providers and client.id"
	properties, err := admin.ReadProperties(file)
	strays := 0
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		switch {
		case key == "security.protocol", key == "client.id", strings.HasPrefix(key, "ssl."), strings.HasPrefix(key, "sasl."):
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
		fmt.Fprintf(warnings, "Warning: --source-config has lines that are no settings (%d, not shown because they may hold a secret); "+
			"end a line with \\ to continue its value.\n", strays)
	}
	return properties, err
}
