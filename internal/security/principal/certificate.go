package principal

import (
	"fmt"
	"regexp"
	"strings"
)

// CertificateRules map distinguished names to user names. The first rule that matches decides.
type CertificateRules []certificateRule

type certificateRule struct {
	whole *regexp.Regexp // nil for DEFAULT
	substitution
	letterCase string
}

var certificateRuleText = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// ParseCertificateRules reads a list of DEFAULT and RULE:pattern/replacement/[LU].
func ParseCertificateRules(text string) (rules CertificateRules, err error) {
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			return rules, nil
		}
		m := certificateRuleText.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("%q is neither DEFAULT nor RULE:pattern/replacement/[LU]", text)
		}
		rule := certificateRule{letterCase: m[3]}
		if strings.HasPrefix(m[0], "RULE") {
			if rule.substitution, err = newSubstitution(m[1], m[2]); err == nil {
				rule.whole, err = compileWhole(m[1])
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %w", m[0], err)
			}
		}
		rules, text = append(rules, rule), text[len(m[0]):]
	}
}

// Map returns the user name for a distinguished name.
func (rules CertificateRules) Map(name string) (string, error) {
	for _, r := range rules {
		if r.whole == nil {
			return name, nil
		}
		if r.whole.MatchString(name) {
			return changeCase(r.apply(name, -1), r.letterCase), nil
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s", name)
}
