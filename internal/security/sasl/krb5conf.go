package sasl

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	krb5config "github.com/jcmturner/gokrb5/v8/config"

	"github.com/ottla-io/ottla/internal/config"
)

// krb5Defaults are the entries of [libdefaults] that affect a login. The library also validates
// others, and rejects values that MIT Kerberos has, such as dns_canonicalize_hostname = fallback.
var krb5Defaults = []string{
	"allow_weak_crypto", "canonicalize", "clockskew", "default_realm", "default_tgs_enctypes", "default_tkt_enctypes",
	"dns_lookup_kdc", "extra_addresses", "forwardable", "kdc_default_options", "noaddresses", "permitted_enctypes",
	"proxiable", "renew_lifetime", "ticket_lifetime", "udp_preference_limit",
}

// includedName matches the files that an includedir line reads.
var includedName = regexp.MustCompile(`^(?:[\w-]+|[^.].*\.conf)$`)

// krb5Conf merges a krb5.conf and the files that it includes, which the library would skip.
type krb5Conf struct {
	files             []string
	defaults, domains []string            // lines; the first of a key counts
	kdcs              map[string][]string // lines, by realm
}

func loadKrb5Conf() (*krb5config.Config, error) {
	path, _ := config.SystemProperty("java.security.krb5.conf")
	path = cmp.Or(path, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	c := krb5Conf{kdcs: map[string][]string{}}
	realm, _ := config.SystemProperty("java.security.krb5.realm")
	kdcs, _ := config.SystemProperty("java.security.krb5.kdc")
	if (realm == "") != (kdcs == "") {
		return nil, errors.New("set both java.security.krb5.realm and java.security.krb5.kdc, or neither")
	}
	if err := c.readFile(path); err != nil && (realm == "" || !errors.Is(err, fs.ErrNotExist)) {
		return nil, fmt.Errorf("read the Kerberos configuration: %w", err)
	}
	if realm != "" {
		c.overrideRealm(realm, kdcs)
	}
	conf, err := krb5config.NewFromString(c.text())
	if err != nil && !errors.As(err, new(krb5config.UnsupportedDirective)) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return conf, nil
}

// overrideRealm replaces the default realm and its KDCs. As in Java, colons separate the hosts.
func (c *krb5Conf) overrideRealm(realm, kdcs string) {
	c.defaults = slices.Insert(c.defaults, 0, "default_realm = "+realm)
	delete(c.kdcs, realm)
	c.add("realms", []string{realm}, "kdc", strings.ReplaceAll(kdcs, ":", " "))
}

func (c *krb5Conf) readFile(path string) error {
	if slices.Contains(c.files, path) {
		return nil
	}
	c.files = append(c.files, path)
	text, err := config.ReadReferencedFile(path)
	if err == nil {
		text, err = config.DecodeText(text)
	}
	if err != nil {
		return err
	}
	var section, lastKey string
	var blocks []string // the names of the open braces
	for line := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = strings.TrimSpace(line[:strings.IndexAny(line+"#", "#;")])
		key, value, _ := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.Trim(value, " \t\"'")
		switch words := strings.Fields(line); {
		case line == "":
		case words[0] == "include" || words[0] == "includedir":
			err = errors.Join(err, c.include(words[0], strings.TrimSpace(line[len(words[0]):])))
		case line[0] == '[':
			section, blocks = strings.ToLower(strings.Trim(line, "[]* ")), nil
		case line[0] == '}':
			blocks = blocks[:max(len(blocks)-1, 0)]
		case line == "{":
			blocks = append(blocks, lastKey)
		case value == "{":
			blocks = append(blocks, key)
		case value == "":
			lastKey = key
		default:
			c.add(section, blocks, strings.ToLower(key), value)
		}
	}
	return err
}

// include skips what does not exist: containers often mount the host's krb5.conf alone.
func (c *krb5Conf) include(directive, path string) error {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if directive == "include" {
		return c.readFile(path)
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if !e.IsDir() && includedName.MatchString(e.Name()) {
			err = errors.Join(err, c.include("include", filepath.Join(path, e.Name())))
		}
	}
	return err
}

func (c *krb5Conf) add(section string, blocks []string, key, value string) {
	switch {
	case section == "libdefaults" && len(blocks) == 0 && slices.Contains(krb5Defaults, key):
		if strings.HasSuffix(key, "_enctypes") {
			value = strings.ReplaceAll(value, ",", " ")
		}
		c.defaults = append(c.defaults, key+" = "+value)
	case section == "domain_realm" && len(blocks) == 0:
		c.domains = append(c.domains, key+" = "+value)
	case section == "realms" && len(blocks) == 1 && key == "kdc":
		for host := range strings.FieldsSeq(value) {
			c.kdcs[blocks[0]] = append(c.kdcs[blocks[0]], "kdc = "+host)
		}
	}
}

// text returns one file for the library, in which the last value of a key counts. As in Java, a
// realm without a kdc line is looked up in DNS by default.
func (c *krb5Conf) text() string {
	lines := slices.Concat(c.defaults, []string{"dns_lookup_kdc = true", "[libdefaults]"}, c.domains, []string{"", "[domain_realm]"})
	slices.Reverse(lines)
	lines = append(lines, "[realms]")
	for realm, kdcs := range c.kdcs {
		lines = slices.Concat(lines, []string{realm + " = {"}, kdcs, []string{"}"})
	}
	return strings.Join(lines, "\n")
}
