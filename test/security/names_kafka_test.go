//go:build interop

package security

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/security/jaas"
	"github.com/ottla-io/ottla/internal/security/oauth"
	"github.com/ottla-io/ottla/internal/security/principal"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

var nameSeed = flag.Uint64("name-seed", 1, "the seed of TestNamesAsInKafka")

// nameMaker draws rules and names from pieces on which Go and Java tend to differ.
type nameMaker struct{ *rand.Rand }

func (m nameMaker) one(pieces ...string) string { return pieces[m.IntN(len(pieces))] }

func (m nameMaker) some(most int, piece func() string) (text string) {
	for range m.IntN(most + 1) {
		text += piece()
	}
	return text
}

func (m nameMaker) name() string {
	return m.some(5, func() string {
		if m.IntN(3) > 0 {
			return m.one("a", "a", "b", "A", "k", "s", "1", "-", ".", " ")
		}
		return m.one(strings.Split("é É ß İ ı \u212a ſ Σ σ ǅ ﬁ ٣ 😀 𐐀 \u0301 \u00a0 \u0085 \u2028 \u3000 \n \r \t \v \x00 \x1f _ & ] ^ : , = + # \" \\ $ '", " ")...)
	})
}

func (m nameMaker) class(depth int) string {
	return "[" + m.one("", "", "^") + m.one("a", "a-z", "]", "-", `\w`, "A-k") + m.some(3, func() string {
		if depth > 0 && m.IntN(4) == 0 {
			return m.class(depth - 1)
		}
		return m.one(strings.Fields(`a b A-Z 0-9 é-ſ K s - ^ & && &&[^a] &&[a-k] :alpha: \s \S \d \W \h \v \. \] \p{L} \P{Alpha} 😀 \u00e9 \Qa-\E`)...)
	}) + "]"
}

func (m nameMaker) pattern(depth int) string {
	return m.some(3, func() (atom string) {
		switch n := m.IntN(10); {
		case n < 3 && depth > 0:
			atom = m.one("(", "(", "(", "(?:", "(?i:", "(?<g>") + m.pattern(depth-1) + m.some(1, func() string { return "|" + m.pattern(depth-1) }) + ")"
		case n < 5:
			atom = m.class(1)
		case n < 8:
			atom = m.one(".", ".", ".", "a", "b", "K", "s", `\w`, `\S`)
		default:
			atom = m.one(strings.Fields(`^ $ | \A \z \Z (?i) (?s) (?-i) é É ß 😀 \s \d \D \h \V \b \. \Q.\E \x41 \0141 \t ] } { \p{Alnum} \p{Lower} \p{Punct} \pL \p{Lu} \p{IsLatin} \P{Nd}`)...)
		}
		return atom + m.one("", "", "", "", "*", "*", "+", "?", "*?", "+?", "??", "{2}", "{0,2}", "{1,}?")
	})
}

func (m nameMaker) replacement() string {
	return "<" + m.some(2, func() string {
		return m.one("$0", "$0", "$1", "$1", "$1", "$2", "$3", "$10", "$01", "${g}", `\$`, `\\`, "$", "é")
	}) + ">"
}

func (m nameMaker) subject() string {
	var names pkix.RDNSequence
	for range 1 + m.IntN(2) {
		var set pkix.RelativeDistinguishedNameSET
		for range 1 + m.IntN(2) {
			tags := []int{asn1.TagUTF8String, asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagBMPString, asn1.TagIA5String, asn1.TagNumericString}
			set = append(set, pkix.AttributeTypeAndValue{
				Type:  asn1.ObjectIdentifier{2, 5, 4, 3 + m.IntN(10)},
				Value: asn1.RawValue{Tag: tags[m.IntN(len(tags))], Bytes: []byte(m.name() + m.one("", "", "", "\xfc", "\xe4\xb8", "\xe9a"))},
			})
		}
		names = append(names, set)
	}
	der, _ := asn1.Marshal(names)
	return string(der)
}

// nameCase is an input, and what Ottla makes of it.
type nameCase struct {
	kind, rule, name string
	user             string
	err              error
}

func (m nameMaker) certificateCase() nameCase {
	c := nameCase{kind: "certificate", name: m.name()}
	c.rule = "RULE:" + m.one(m.pattern(2), "("+m.pattern(1)+")(.*)", "(?s)(.*)") + "/" + m.replacement() + "/" + m.one("", "", "L", "U") + m.one(",", " ,\n", ",,") + "DEFAULT"
	rules, err := principal.ParseCertificateRules(c.rule)
	if c.err = err; err == nil {
		c.user, c.err = rules.Map(c.name)
	}
	return c
}

func (m nameMaker) kerberosCase() nameCase {
	components, realm := []string{m.name() + m.one("", "", "", "@x"), m.name()}[:1+m.IntN(2)], m.one("HOME", "home")
	c := nameCase{kind: "kerberos", name: strings.Join(components, "/") + "@" + realm}
	c.rule = fmt.Sprintf("RULE:[%d:%s]%ss/%s/%s/%s", len(components), m.one("$1", "$1", "$1$0", "$1@$0"), m.one("", "", "("+m.pattern(0)+")"),
		m.pattern(2), m.replacement(), m.one("", "g", "g", "g/L", "/U"))
	rules, err := principal.ParseKerberosRules([]string{c.rule, "DEFAULT"}, "HOME")
	if c.err = err; err == nil {
		c.user, c.err = rules.Map(components, realm)
	}
	return c
}

func (m nameMaker) jaasCase() nameCase {
	word := func() string { quote := m.one(`"`, `"`, "'", ""); return quote + "u" + m.name() + quote }
	c := nameCase{kind: "jaas", name: "M required " + word() + m.one("=", " = ") + word() + ";"}
	modules, err := jaas.ParseModules(c.name)
	var options []string
	for _, key := range slices.Sorted(maps.Keys(modules[0].Options)) {
		options = append(options, key+"="+modules[0].Options[key])
	}
	c.user, c.err = "{"+strings.Join(options, ", ")+"}", err
	return c
}

// Ottla gives a name the user that Kafka gives it, or refuses it.
func TestNamesAsInKafka(t *testing.T) {
	m, p := nameMaker{rand.New(rand.NewPCG(*nameSeed, 0))}, startProvider(t)
	validator, err := oauth.NewValidator(oauth.Options{Log: slog.Default(), Settings: config.ClientView(map[string]string{
		"sasl.oauthbearer.jwks.endpoint.url": p.url + "/jwks", "sasl.oauthbearer.expected.audience": "kafka", "sasl.oauthbearer.expected.issuer": "issuer",
	})})
	check(t, err)
	var cases []nameCase
	for i := range 20_000 {
		cases = append(cases, m.certificateCase(), m.kerberosCase())
		if i%10 == 0 {
			subject, claim := nameCase{kind: "subject", name: m.subject()}, nameCase{kind: "claim", name: m.name()}
			subject.user = certs.DistinguishedName(&x509.Certificate{RawSubject: []byte(subject.name)})
			claim.user, _, claim.err = validator.Validate(p.sign(func(c *jwt.Claims) { c.Subject = claim.name }))
			cases = append(cases, subject, claim, m.jaasCase())
		}
	}
	var input strings.Builder
	for _, c := range cases {
		fmt.Fprintf(&input, "%s,%x,%x\n", c.kind, c.rule, c.name)
	}
	results := strings.Fields(servertest.Run(t, input.String(), "java", "-cp", servertest.Libs(t)+"/kafka-clients-4.4.0.jar:"+servertest.Libs(t)+"/slf4j-api-1.7.36.jar", "Names.java"))
	if len(results) != len(cases) {
		t.Fatalf("%d results for %d cases", len(results), len(cases))
	}
	same, refused, wrong := map[string]int{}, map[string]int{}, map[string]int{}
	for i, c := range cases {
		user, _ := hex.DecodeString(results[i][1:])
		switch accepted := results[i] != "!"; {
		case accepted && c.err != nil:
			refused[c.kind]++
		case accepted && c.user == string(user):
			same[c.kind]++
		case accepted || c.err == nil && c.kind != "jaas": // Ottla also takes JAAS words that Java wants quoted
			if wrong[c.kind]++; wrong[c.kind] <= 8 {
				t.Errorf("seed %d, %s %q, name %q: %q; Kafka has %q, accepted %t", *nameSeed, c.kind, c.rule, c.name, c.user, user, accepted)
			}
		}
	}
	t.Logf("as in Kafka: %v; refused only here: %v; different: %v", same, refused, wrong)
	for kind, n := range refused {
		if n > same[kind]/2 {
			t.Errorf("%s: %d cases are refused, and %d agree", kind, n, same[kind])
		}
	}
}
