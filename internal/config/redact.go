package config

import (
	"regexp"
	"strings"
)

// A password may have any character, since nobody has checked that the URL is valid.
var (
	urlUser  = regexp.MustCompile(`(?s)://.*@`)
	urlQuery = regexp.MustCompile(`(?s)\?.+`)
)

// Redact returns a setting's value without the user, password and query of a URL in it.
func Redact(key, value string) string {
	if !strings.HasSuffix(key, ".url") {
		return value
	}
	return urlQuery.ReplaceAllString(urlUser.ReplaceAllString(value, "://[hidden]@"), "?[hidden]")
}

// HiddenKey stands in a message for a key that MayBeSecret.
const HiddenKey = "[hidden, because it may be a secret]"

var (
	dottedName       = regexp.MustCompile(`^[a-z][a-z0-9]*(\.[\w-]+)+$`)
	secretAssignment = regexp.MustCompile(`(?i)(password|secret|passphrase|token|jaas\.config|\.key)\s*=`)
)

// MayBeSecret reports whether an unknown key of a file must not be printed. A secret that has slipped
// onto a line of its own is read as a key, which has no value or does not look like a setting's name.
func MayBeSecret(key, value string) bool {
	looksLikeSetting := dottedName.MatchString(key) && strings.Trim(value, "= \t") != ""
	return key != "" && !looksLikeSetting && Nearest(key) == ""
}

// HidesKey reports whether a given key is no setting, and may be a secret from a file.
func (n *Node) HidesKey(key string) bool {
	e := n.originals[key]
	_, isPlugins := n.pluginSetting(key)
	return e.Line > 0 && !known(key) && !isPlugins && MayBeSecret(key, e.Value)
}

// unknownSetting is UnknownSetting for a key that may be in the node's file.
func (n *Node) unknownSetting(key string) string {
	if n.HidesKey(key) {
		key = HiddenKey
	}
	return UnknownSetting(key)
}

// withoutJoinedSecret cuts off a secret's setting that a missing line break has joined to a value.
func withoutJoinedSecret(value string) string {
	if at := secretAssignment.FindStringIndex(value); at != nil {
		return value[:at[1]] + "[hidden]"
	}
	return value
}
