package principal

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// KerberosRules map Kerberos principals to user names. The first rule that matches decides.
type KerberosRules struct {
	defaultRealm string
	rules        []kerberosRule
}

type kerberosRule struct {
	isDefault  bool
	components int
	format     string       // $0 is the realm, $1 the first component
	filter     *pattern     // nil matches all
	edit       substitution // its pattern may be nil
	global     bool         // edit replaces all matches
	letterCase string
}

var (
	kerberosRuleText   = regexp.MustCompile(`^RULE:\[(\d):([^\]]*)\](\([^)]*\))?(?:(s/[^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
	componentReference = regexp.MustCompile(`\$\d*`)
)

// ParseKerberosRules reads DEFAULT and RULE:[n:format](filter)s/pattern/replacement/g/[LU].
func ParseKerberosRules(texts []string, defaultRealm string) (KerberosRules, error) {
	all := KerberosRules{defaultRealm: defaultRealm}
	for _, text := range texts {
		rule, err := parseKerberosRule(text)
		if err != nil {
			return all, fmt.Errorf("%s: %w", text, err)
		}
		all.rules = append(all.rules, rule)
	}
	return all, nil
}

func parseKerberosRule(text string) (r kerberosRule, err error) {
	if text == "DEFAULT" {
		return kerberosRule{isDefault: true}, nil
	}
	m := kerberosRuleText.FindStringSubmatch(text)
	if m == nil {
		return r, fmt.Errorf("it is neither DEFAULT nor RULE:[n:format](filter)s/pattern/replacement/")
	}
	r = kerberosRule{components: int(m[1][0] - '0'), format: m[2], global: m[6] == "g", letterCase: m[7]}
	for _, ref := range componentReference.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(ref[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("%s names no component", ref)
		}
	}
	if m[3] != "" {
		r.filter, err = compile(m[3][1 : len(m[3])-1])
	}
	if m[4] == "" || err != nil {
		return r, err
	}
	from, err := compile(strings.TrimPrefix(m[4], "s/"))
	if err == nil {
		r.edit, err = newSubstitution(from, m[5])
	}
	return r, err
}

// Map returns the user name for a principal of the form name[/host]@realm.
func (k KerberosRules) Map(components []string, realm string) (string, error) {
	full := strings.Join(components, "/") + "@" + realm
	parts := append([]string{realm}, components...)
	ambiguous := func(part string) bool { return strings.ContainsAny(part, "/@") || !utf8.ValidString(part) }
	if len(components) < 1 || len(components) > 2 || realm == "" || slices.ContainsFunc(parts, ambiguous) {
		return "", fmt.Errorf("%q is not of the form name[/host]@realm", full)
	}
	for i, r := range k.rules {
		name, ok, err := components[0], realm == k.defaultRealm, error(nil)
		if !r.isDefault {
			name, ok, err = r.apply(parts)
		}
		switch {
		case err != nil:
			return "", fmt.Errorf("rule %d of sasl.kerberos.principal.to.local.rules cannot map %q: %w", i+1, full, err)
		case ok && strings.ContainsAny(name, "/@"):
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules maps %s to %s, which is not a simple name", full, name)
		case ok:
			return name, nil
		}
	}
	return "", fmt.Errorf("no rule of sasl.kerberos.principal.to.local.rules matches %s", full)
}

func (r kerberosRule) apply(parts []string) (name string, ok bool, err error) {
	if len(parts)-1 != r.components {
		return "", false, nil
	}
	name = componentReference.ReplaceAllStringFunc(r.format, func(ref string) string {
		n, _ := strconv.Atoi(ref[1:]) // checked by the parser
		return parts[n]
	})
	if r.filter != nil {
		if ok, err := r.filter.matches(name); !ok || err != nil {
			return "", false, err
		}
	}
	if r.edit.pattern != nil {
		name, err = r.edit.apply(name, r.global)
	}
	if err == nil {
		name, err = changeCase(name, r.letterCase)
	}
	return name, true, err
}
