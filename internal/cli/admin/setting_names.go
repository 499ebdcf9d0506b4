package admin

import (
	"fmt"
	"regexp"

	"github.com/ottla-io/ottla/internal/config"
)

var settingName = regexp.MustCompile(`^(acks|retries|[a-z]+(\.[a-z]+)+)$`)

// IsSettingName reports whether a key of a client file is safe to print. Any other may be a piece of a secret.
func IsSettingName(key string) bool { return settingName.MatchString(key) }

var (
	secretAssignment = regexp.MustCompile(`(?i)(password|secret|passphrase|jaas\.config|keystore\.key)\s*=`)
	// plainSetting matches the settings that name a file, a class, a choice or an id.
	plainSetting = regexp.MustCompile(`\.(location|file|class|type|algorithm|protocols?|providers?|suites|mechanism|name|id|servers|ms|seconds)$`)
)

// misplacedSecrets finds a secret that a missing line break has made part of another setting. Later
// errors would quote it as a file name, or a broker would log it as an id.
func misplacedSecrets(entries []config.Entry) (problems []error) {
	for _, e := range entries {
		if plainSetting.MatchString(e.Key) && secretAssignment.MatchString(e.Value) {
			problems = append(problems, fmt.Errorf("%s: the value contains another setting; put each setting on its own line", e.Where()))
		}
	}
	return problems
}
