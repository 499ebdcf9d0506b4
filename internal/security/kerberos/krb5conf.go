package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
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

// krb5Switches are the truth values among them. As in Java, a value that is none counts as absent.
var (
	krb5Switches = []string{"allow_weak_crypto", "canonicalize", "dns_lookup_kdc", "forwardable", "noaddresses", "proxiable"}
	truthValue   = regexp.MustCompile(`^(true|false|yes|no|[tfyn01])$`)
)

// maxUDPPreference is the highest udp_preference_limit that counts.
const maxUDPPreference = 32700

// Config is a krb5.conf.
type Config struct {
	*krb5config.Config
	capaths        map[trust][]string // the realms in between
	keepsHostNames bool               // dns_canonicalize_hostname = false
}

type trust struct{ from, to string }

// includedName matches the files that an includedir line reads.
var includedName = regexp.MustCompile(`^(?:[\w-]+|[^.].*\.conf)$`)

// krb5Conf merges a krb5.conf and the files that it includes, which the library would skip.
type krb5Conf struct {
	files                            []string
	defaults, domains                []string            // lines; the first of a key counts
	kdcs                             map[string][]string // lines, by realm
	capaths                          map[trust][]string
	canonicalHosts, permittedCiphers string // the first values of dns_canonicalize_hostname and permitted_enctypes
}

// LoadConfig reads the krb5.conf that Kafka's JVM would read.
func LoadConfig() (*Config, error) {
	path, _ := config.SystemProperty("java.security.krb5.conf")
	path = cmp.Or(path, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	c := krb5Conf{kdcs: map[string][]string{}, capaths: map[trust][]string{}}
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
	return &Config{conf, c.capaths, slices.Contains([]string{"false", "no"}, strings.ToLower(c.canonicalHosts))}, nil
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
			c.add(section, blocks, key, value)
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

func (c *krb5Conf) add(section string, blocks []string, name, value string) {
	switch key := strings.ToLower(name); {
	case section == "libdefaults" && len(blocks) == 0:
		c.addDefault(key, value)
	case section == "capaths" && len(blocks) == 1:
		way := trust{blocks[0], name}
		c.capaths[way] = append(c.capaths[way], strings.Fields(value)...)
	case section == "domain_realm" && len(blocks) == 0:
		c.domains = append(c.domains, key+" = "+value)
	case section == "realms" && len(blocks) == 1 && key == "kdc":
		for host := range strings.FieldsSeq(value) {
			c.kdcs[blocks[0]] = append(c.kdcs[blocks[0]], "kdc = "+host)
		}
	}
}

// addDefault turns an entry of [libdefaults] into one that the library takes.
func (c *krb5Conf) addDefault(key, value string) {
	switch {
	case key == "dns_canonicalize_hostname":
		c.canonicalHosts = cmp.Or(c.canonicalHosts, value)
	case key == "udp_preference_limit":
		limit, err := strconv.Atoi(value)
		if err != nil || limit < 0 {
			return
		}
		value = strconv.Itoa(min(limit, maxUDPPreference))
	case slices.Contains(krb5Switches, key):
		value = strings.ToLower(value)
		if !truthValue.MatchString(value) {
			return
		}
	case key == "permitted_enctypes":
		value = strings.ReplaceAll(value, ",", " ")
		c.permittedCiphers = cmp.Or(c.permittedCiphers, value)
	case strings.HasSuffix(key, "_enctypes"):
		value = requestedCiphers(value)
	case strings.HasSuffix(key, "_lifetime"), key == "clockskew":
		value = strings.ToLower(value) // 24H
	case key == "kdc_default_options":
		value = kdcOptions(value)
	}
	if slices.Contains(krb5Defaults, key) {
		c.defaults = append(c.defaults, key+" = "+value)
	}
}

// kdcOptions reads a decimal number, or a hexadecimal one after 0x, and returns the eight digits that the
// library takes. As in Java, only three options count.
func kdcOptions(value string) string {
	const (
		forwardable = 0x40000000
		proxiable   = 0x10000000
		renewableOK = 0x10
	)
	base := 10
	digits, isHex := strings.CutPrefix(strings.ToLower(value), "0x")
	if isHex {
		base = 16
	}
	options, _ := strconv.ParseUint(digits, base, 64) // a value that is no number has no options
	return fmt.Sprintf("%08x", options&(forwardable|proxiable|renewableOK))
}

// text returns one file for the library, in which the last value of a key counts. As in Java, a
// realm without a kdc line is looked up in DNS by default.
func (c *krb5Conf) text() string {
	ciphers := requestedCiphers(c.permittedCiphers)
	defaults := []string{"default_tkt_enctypes = " + ciphers, "default_tgs_enctypes = " + ciphers, "dns_lookup_kdc = true", "[libdefaults]"}
	lines := slices.Concat(c.defaults, defaults, c.domains, []string{"", "[domain_realm]"})
	slices.Reverse(lines)
	lines = append(lines, "[realms]")
	for realm, kdcs := range c.kdcs {
		lines = slices.Concat(lines, []string{realm + " = {"}, kdcs, []string{"}"})
	}
	return strings.Join(lines, "\n")
}
