package config

import (
	"regexp"
	"strings"
)

// shellSyntax is what a shell would remove or replace in a path, while a properties file keeps it. A node would
// create a directory of that very name, beside the volume that its operator meant.
var shellSyntax = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`\s#|#\s`), "a comment after a value is part of the value; put it on a line of its own"},
	{regexp.MustCompile(`^["']|["']$`), "quotes are part of the value; remove them"},
	{regexp.MustCompile(`^~`), "~ is not replaced by a home directory; write the whole path"},
	{regexp.MustCompile(`(^|/)\$|\$[{(]`), "a variable is not replaced by its value; write the whole path"},
}

// checkLiteralPaths refuses a directory with shellSyntax in a setting that takes effect.
func (n *Node) checkLiteralPaths(key string) error {
	dirs := []string{n.MetadataLogDir}
	if key != "metadata.log.dir" {
		dirs = n.List(key)
	}
	if key == "log.dir" && len(n.List("log.dirs")) > 0 {
		return nil
	}
	for _, dir := range dirs {
		for _, s := range shellSyntax {
			if s.pattern.MatchString(strings.TrimSpace(dir)) {
				return n.problem(key, "%s has the directory %q, but %s, and move any data that is already in that directory", key, dir, s.advice)
			}
		}
	}
	return nil
}
