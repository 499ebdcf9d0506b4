package principal

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// pattern is a regular expression of java.util.regex, translated to Go's. The two share much syntax
// but not its meaning, so nothing is passed through: each character becomes an explicit set.
type pattern struct {
	whole *regexp.Regexp
	// fromStart searches a whole text, and fromMiddle the rest of one, where ^ cannot match.
	fromStart, fromMiddle *regexp.Regexp
	names                 map[string]int
	// erratic lists the groups in which Java keeps text from attempts that it has given up.
	erratic []int
	hasEnd  bool // it has $ or \Z, which Java also matches before a final line break
}

const (
	startOfText = `\A`
	nothing     = `[^\x{0}-\x{10ffff}]`
)

func compile(source string) (*pattern, error) {
	t := &translator{rest: unquote(source), pattern: &pattern{names: map[string]int{}}}
	e := t.alternatives()
	if t.rest != "" {
		t.fail("a ) without a (")
	}
	if t.err != nil {
		return nil, t.err
	}
	var errs [3]error
	t.whole, errs[0] = regexp.Compile(`\A(?:` + e.text + `)\z`)
	t.fromStart, errs[1] = regexp.Compile(e.text)
	t.fromMiddle, errs[2] = regexp.Compile(strings.ReplaceAll(e.text, startOfText, nothing))
	if cmp.Or(errs[:]...) != nil {
		return nil, errors.New("the pattern is too large, or repeats more than 1000 times")
	}
	return t.pattern, nil
}

// matches is Java's Matcher.matches.
func (p *pattern) matches(text string) (bool, error) {
	return p.whole.MatchString(text), p.check(text)
}

// check refuses a text for which the translation is not exact.
func (p *pattern) check(text string) error {
	if last, _ := utf8.DecodeLastRuneInString(text); p.hasEnd && lineBreaks.has(last) {
		return errors.New("the name ends with a line break")
	}
	return nil
}

var quotation = regexp.MustCompile(`(?s)\\Q(.*?)(?:\\E|\z)|\\.`)

// unquote replaces \Q…\E by escapes.
func unquote(source string) string {
	return quotation.ReplaceAllStringFunc(source, func(s string) (escapes string) {
		if !strings.HasPrefix(s, `\Q`) {
			return s
		}
		for _, r := range strings.TrimSuffix(s[2:], `\E`) {
			escapes += fmt.Sprintf(`\x{%x}`, r)
		}
		return escapes
	})
}

// translator parses a Java pattern. After an error, rest is empty.
type translator struct {
	*pattern
	rest               string
	err                error
	groups             int
	ignoreCase, dotAll bool
}

// expression is a part of a pattern in Go's syntax.
type expression struct {
	text     string
	nullable bool // it can match the empty text
	variable bool // it has alternatives, or a repetition without a fixed count
	inner    int  // the first group inside it, not counting itself
}

func (t *translator) fail(construct string) {
	if t.err == nil {
		t.err = fmt.Errorf("the pattern has %s, which Ottla cannot match as Java does", construct)
	}
	t.rest = ""
}

func (t *translator) accept(prefix string) (found bool) {
	t.rest, found = strings.CutPrefix(t.rest, prefix)
	return found
}

// take consumes a match of a pattern that starts with ^, and returns its groups; nil without one.
func (t *translator) take(re *regexp.Regexp) []string {
	m := re.FindStringSubmatch(t.rest)
	if m != nil {
		t.rest = t.rest[len(m[0]):]
	}
	return m
}

func (t *translator) next() rune {
	r, size := utf8.DecodeRuneInString(t.rest)
	if t.rest = t.rest[size:]; size == 0 {
		t.fail("an unfinished group, class or escape")
	}
	return r
}

func (t *translator) alternatives() expression {
	all := t.sequence()
	for t.accept("|") {
		e := t.sequence()
		all = expression{text: all.text + "|" + e.text, nullable: all.nullable || e.nullable, variable: true}
	}
	return all
}

var inlineFlags = regexp.MustCompile(`^\(\?([a-zA-Z]*)(?:-([a-zA-Z]*))?([:)])`)

func (t *translator) sequence() expression {
	all := expression{nullable: true}
	for t.rest != "" && t.rest[0] != '|' && t.rest[0] != ')' {
		if m := inlineFlags.FindStringSubmatch(t.rest); m != nil && m[3] == ")" {
			t.setFlags(t.take(inlineFlags))
			continue
		}
		e := t.repetition(t.atom())
		all = expression{text: all.text + e.text, nullable: all.nullable && e.nullable, variable: all.variable || e.variable}
	}
	return all
}

func (t *translator) setFlags(m []string) {
	if other := strings.NewReplacer("i", "", "s", "").Replace(m[1] + m[2]); other != "" {
		t.fail("the flag " + other)
	}
	t.ignoreCase = (t.ignoreCase || strings.Contains(m[1], "i")) && !strings.Contains(m[2], "i")
	t.dotAll = (t.dotAll || strings.Contains(m[1], "s")) && !strings.Contains(m[2], "s")
}

var quantifier = regexp.MustCompile(`^(?:[*+?]|\{(\d+)(,\d*)?\})([?+]?)`)

func (t *translator) repetition(e expression) expression {
	m := t.take(quantifier)
	if m == nil {
		return e
	}
	optional := m[0][0] == '?'
	least, _ := strconv.Atoi(m[1])
	switch {
	case m[3] == "+":
		t.fail("the possessive quantifier " + m[0])
	case e.nullable && !optional:
		t.fail("the quantifier " + m[0] + " on something that can be empty")
	case len(m[1]) > 1 && m[1][0] == '0' || len(m[2]) > 2 && m[2][1] == '0':
		t.fail("the count " + m[0])
	}
	for group := e.inner; !e.variable && !optional && group > 0 && group <= t.groups; group++ {
		t.erratic = append(t.erratic, group)
	}
	return expression{
		text: "(?:" + e.text + ")" + m[0], nullable: e.nullable || m[0][0] != '+' && least == 0,
		variable: e.variable || m[1] == "" || m[2] != "" && m[2] != ","+m[1],
	}
}

func (t *translator) atom() expression {
	switch {
	case t.rest[0] == '(':
		return t.group()
	case t.accept("^"), t.accept(`\A`):
		return expression{text: startOfText, nullable: true}
	case t.accept("$"), t.accept(`\Z`):
		t.hasEnd = true
		return expression{text: `\z`, nullable: true}
	case t.accept(`\z`):
		return expression{text: `\z`, nullable: true}
	case t.accept("["):
		return expression{text: t.class().String()}
	case t.accept("."):
		if t.dotAll {
			return expression{text: runeSet{}.inverse().String()}
		}
		return expression{text: lineBreaks.inverse().String()}
	case strings.IndexByte("*+?{", t.rest[0]) >= 0:
		t.fail("a misplaced " + t.rest[:1])
	}
	set, r := t.character()
	if set == nil {
		set = t.span(r, r)
	}
	return expression{text: set.String()}
}

var groupName = regexp.MustCompile(`^\(\?<([a-zA-Z][a-zA-Z0-9]*)>`)

func (t *translator) group() expression {
	defer func(ignoreCase, dotAll bool) { t.ignoreCase, t.dotAll = ignoreCase, dotAll }(t.ignoreCase, t.dotAll)
	open := "("
	if m := t.take(inlineFlags); m != nil {
		t.setFlags(m)
		open = "(?:"
	} else if m := t.take(groupName); m != nil && t.names[m[1]] == 0 {
		t.groups++
		t.names[m[1]] = t.groups
	} else if m != nil {
		t.fail("two groups named " + m[1])
	} else if strings.HasPrefix(t.rest, "(?") {
		t.fail(fmt.Sprintf("the lookaround or special group %.4s", t.rest))
	} else {
		t.groups++
		t.accept("(")
	}
	inner := t.groups + 1
	e := t.alternatives()
	if !t.accept(")") {
		t.fail("a ( without a )")
	}
	return expression{open + e.text + ")", e.nullable, e.variable, inner}
}

// class reads a character class after its [. As in Java, ^ negates all of it, and && binds weaker
// than the union.
func (t *translator) class() runeSet {
	negated := t.accept("^")
	set, ampersand := t.members(true)
	for t.accept("&&") {
		other, another := t.members(false)
		if set = set.intersection(other); ampersand || another {
			t.fail("a & beside && in a class")
		}
	}
	if t.next(); negated {
		return set.inverse()
	}
	return set
}

// members reads a union up to && or ]. A ] at the start of a class is a character.
func (t *translator) members(atStart bool) (set runeSet, ampersand bool) {
	count := 0
	for ; t.rest != "" && !strings.HasPrefix(t.rest, "&&") && (t.rest[0] != ']' || atStart && count == 0); count++ {
		ampersand = ampersand || t.rest[0] == '&'
		set = set.union(t.member())
	}
	if count == 0 {
		t.fail("an empty class or side of &&")
	} else if count > 1 && !atStart && strings.HasPrefix(t.rest, "&&") { // Java's precedence depends on their order
		t.fail("several members between two && of a class")
	}
	return set, ampersand
}

func (t *translator) member() runeSet {
	if t.accept("[") {
		return t.class()
	}
	if strings.HasPrefix(t.rest, `\v-`) {
		t.fail(`\v- in a class`)
	}
	set, low := t.character()
	if set != nil {
		return set
	}
	high := low
	if !strings.HasPrefix(t.rest, "-]") && !strings.HasPrefix(t.rest, "-[") && t.accept("-") {
		if set, high = t.character(); set != nil || high < low {
			t.fail("an invalid range")
		}
	}
	return t.span(low, high)
}

// span is the set of a range. Java ignores case only within ASCII.
func (t *translator) span(low, high rune) runeSet {
	set := runeSet{{low, high}}
	for upper := 'A'; t.ignoreCase && upper <= 'Z'; upper++ {
		if lower := upper + 'a' - 'A'; set.has(upper) || set.has(lower) {
			set = set.union(runeSet{{upper, upper}, {lower, lower}})
		}
	}
	return set
}

var (
	hexEscape   = regexp.MustCompile(`^(?:x\{([0-9a-fA-F]{1,6})\}|x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4}))`)
	octalEscape = regexp.MustCompile(`^0([0-3][0-7]{2}|[0-7]{1,2})`)
	property    = regexp.MustCompile(`^([pP])(?:\{([^}]*)\}|([A-Z]))`)
)

// character reads a character or an escape. It returns either a set or, with a nil set, one rune.
func (t *translator) character() (runeSet, rune) {
	if !t.accept(`\`) {
		return nil, t.next()
	}
	if m := t.take(hexEscape); m != nil {
		n, _ := strconv.ParseInt(m[1]+m[2]+m[3], 16, 32)
		if !utf8.ValidRune(rune(n)) {
			t.fail(`the escape \` + m[0])
		}
		return nil, rune(n)
	}
	if m := t.take(octalEscape); m != nil {
		n, _ := strconv.ParseInt(m[1], 8, 32)
		return nil, rune(n)
	}
	if m := t.take(property); m != nil {
		return t.property(m[2]+m[3], m[1] == "P"), 0
	}
	r := t.next()
	if i := strings.IndexRune("tnrfae", r); i >= 0 {
		return nil, rune("\t\n\r\f\a\x1b"[i])
	}
	if set := shorthands[r]; set != nil {
		return set, 0
	}
	if set := shorthands[r+'a'-'A']; set != nil {
		return set.inverse(), 0
	}
	if posixClasses["Alnum"].has(r) {
		t.fail(`the backreference, boundary or escape \` + string(r))
	}
	return nil, r
}

func (t *translator) property(name string, negated bool) runeSet {
	set := propertySet(name)
	if set == nil || t.ignoreCase && slices.Contains([]string{"Lower", "Upper", "Lu", "Ll", "Lt"}, strings.TrimPrefix(name, "Is")) {
		t.fail(`the property \p{` + name + "}")
	}
	if negated {
		return set.inverse()
	}
	return set
}
