package admin

import "regexp"

var settingName = regexp.MustCompile(`^(acks|retries|[a-z]+(\.[a-z]+)+)$`)

// IsSettingName reports whether a key of a client file is safe to print. Any other may be a piece of a secret.
func IsSettingName(key string) bool { return settingName.MatchString(key) }
