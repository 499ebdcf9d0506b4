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
