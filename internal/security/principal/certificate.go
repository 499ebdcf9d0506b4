package principal

import (
	"fmt"
	"regexp"
	"strings"
)

// CertificateRules map distinguished names to user names. The first rule that matches decides.
type CertificateRules []certificateRule

type certificateRule struct {
	substitution // its pattern is nil for DEFAULT
	letterCase   string
}

var certificateRuleText = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))[\s\v]*(?:,|$)`)

// ParseCertificateRules reads a list of DEFAULT and RULE:pattern/replacement/[LU].
func ParseCertificateRules(text string) (rules CertificateRules, err error) {
	for {
		if text = strings.TrimLeft(text, ", \t\n\v\f\r"); text == "" {
			return rules, nil
		}
		m := certificateRuleText.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("%q is neither DEFAULT nor RULE:pattern/replacement/[LU]", text)
		}
		rule := certificateRule{letterCase: m[3]}
		if strings.HasPrefix(m[0], "RULE") {
			if rule.substitution, err = certificateSubstitution(m[1], m[2]); err != nil {
				return nil, fmt.Errorf("%s: %w", m[0], err)
			}
		}
		rules, text = append(rules, rule), text[len(m[0]):]
	}
}

var groupNumber = regexp.MustCompile(`\$[1-9]`)

// certificateSubstitution keeps a reference to a group that does not exist as text. Kafka does that
// only for one such reference, and only if the pattern has groups.
func certificateSubstitution(source, replacement string) (substitution, error) {
	p, err := compile(source)
	if err != nil {
		return substitution{}, err
	}
	for _, m := range groupNumber.FindAllStringIndex(replacement, -1) {
		if groups := p.whole.NumSubexp(); groups > 0 && int(replacement[m[0]+1]-'0') > groups {
			replacement = replacement[:m[0]] + `\` + replacement[m[0]:]
			break
		}
	}
	return newSubstitution(p, replacement)
}

// Map returns the user name for a distinguished name.
func (rules CertificateRules) Map(name string) (string, error) {
	for i, r := range rules {
		if r.pattern == nil {
			return name, nil
		}
		switch user, ok, err := r.rewrite(name); {
		case err != nil:
			return "", fmt.Errorf("rule %d of ssl.principal.mapping.rules cannot map %q: %w", i+1, name, err)
		case ok:
			return user, nil
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s", name)
}

func (r certificateRule) rewrite(name string) (user string, ok bool, err error) {
	if ok, err = r.matches(name); ok && err == nil {
		user, err = r.apply(name, true)
	}
	if err == nil {
		user, err = changeCase(user, r.letterCase)
	}
	return user, ok, err
}
