package principal

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// KerberosRules map Kerberos principals to user names. The first rule that matches decides.
type KerberosRules struct {
	defaultRealm string
	rules        []kerberosRule
}

type kerberosRule struct {
	isDefault  bool
	components int
	format     string         // $0 is the realm, $1 the first component
	filter     *regexp.Regexp // nil matches all
	edit       substitution   // its pattern may be nil
	limit      int            // of replacements
	letterCase string
}

var (
	kerberosRuleText   = regexp.MustCompile(`^RULE:\[(\d):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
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
	r = kerberosRule{components: int(m[1][0] - '0'), format: m[2], limit: 1, letterCase: m[7]}
	for _, ref := range componentReference.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(ref[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("%s names no component", ref)
		}
	}
	if m[6] == "g" {
		r.limit = -1
	}
	if m[3] != "" || strings.Contains(text, "]()") {
		r.filter, err = compileWhole(m[3])
	}
	if m[4]+m[5] != "" && err == nil {
		r.edit, err = newSubstitution(m[4], m[5])
	}
	return r, err
}

// Map returns the user name for a principal of the form name[/host]@realm.
func (k KerberosRules) Map(components []string, realm string) (string, error) {
	full := strings.Join(components, "/") + "@" + realm
	if len(components) < 1 || len(components) > 2 {
		return "", fmt.Errorf("%s is not of the form name[/host]@realm", full)
	}
	for _, r := range k.rules {
		name, ok := components[0], realm == k.defaultRealm
		if !r.isDefault {
			name, ok = r.apply(append([]string{realm}, components...))
		}
		if ok && strings.ContainsAny(name, "/@") {
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules maps %s to %s, which is not a simple name", full, name)
		}
		if ok {
			return name, nil
		}
	}
	return "", fmt.Errorf("no rule of sasl.kerberos.principal.to.local.rules matches %s", full)
}

func (r kerberosRule) apply(parts []string) (string, bool) {
	if len(parts)-1 != r.components {
		return "", false
	}
	name := componentReference.ReplaceAllStringFunc(r.format, func(ref string) string {
		n, _ := strconv.Atoi(ref[1:]) // checked by the parser
		return parts[n]
	})
	if r.filter != nil && !r.filter.MatchString(name) {
		return "", false
	}
	if r.edit.pattern != nil {
		name = r.edit.apply(name, r.limit)
	}
	return changeCase(name, r.letterCase), true
}
