package principal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// runeSet is a list of ranges, sorted and without overlaps.
type runeSet []runeRange

type runeRange struct{ low, high rune }

// ranges makes a set from pairs of characters.
func ranges(pairs string) (set runeSet) {
	for pair := range slices.Chunk([]rune(pairs), 2) {
		set = append(set, runeRange{pair[0], pair[1]})
	}
	return set.union(nil)
}

// The predefined classes of java.util.regex.
var (
	lineBreaks = ranges("\n\n\r\r\u0085\u0085\u2028\u2029")
	shorthands = map[rune]runeSet{
		'd': ranges("09"), 's': ranges("\t\r  "), 'w': ranges("azAZ09__"), 'v': ranges("\n\r\u0085\u0085\u2028\u2029"),
		'h': ranges("\t\t  \u00a0\u00a0\u1680\u1680\u180e\u180e\u2000\u200a\u202f\u202f\u205f\u205f\u3000\u3000"),
	}
	posixClasses = map[string]runeSet{
		"Lower": ranges("az"), "Upper": ranges("AZ"), "ASCII": ranges("\x00\x7f"), "Alpha": ranges("azAZ"), "Digit": ranges("09"),
		"Alnum": ranges("azAZ09"), "Punct": ranges("!/:@[`{~"), "Graph": ranges("!~"), "Print": ranges(" ~"), "Blank": ranges("\t\t  "),
		"Cntrl": ranges("\x00\x1f\x7f\x7f"), "XDigit": ranges("09afAF"), "Space": ranges("\t\r  "),
	}
)

// propertySet returns a POSIX class, a Unicode category or a script by Java's name, or nil.
func propertySet(name string) (set runeSet) {
	if set := posixClasses[name]; set != nil {
		return set
	}
	name, prefixed := strings.CutPrefix(name, "Is")
	table := unicode.Categories[name]
	if table == nil && prefixed {
		table = unicode.Scripts[name]
	} else if strings.HasPrefix(name, "C") { // which characters are unassigned depends on the Java release
		return nil
	}
	if table == nil {
		return nil
	}
	add := func(low, high, stride rune) {
		for ; stride > 1 && low < high; low += stride {
			set = append(set, runeRange{low, low})
		}
		set = append(set, runeRange{low, high})
	}
	for _, r := range table.R16 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	for _, r := range table.R32 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	return set.union(nil)
}

func (s runeSet) has(r rune) bool {
	return slices.ContainsFunc(s, func(x runeRange) bool { return x.low <= r && r <= x.high })
}

func (s runeSet) union(other runeSet) runeSet {
	all, merged := slices.Concat(s, other), runeSet{}
	slices.SortFunc(all, func(a, b runeRange) int { return cmp.Compare(a.low, b.low) })
	for _, r := range all {
		if n := len(merged); n > 0 && r.low <= merged[n-1].high+1 {
			merged[n-1].high = max(merged[n-1].high, r.high)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

func (s runeSet) inverse() runeSet {
	gaps, next := runeSet{}, rune(0)
	for _, r := range s {
		if r.low > next {
			gaps = append(gaps, runeRange{next, r.low - 1})
		}
		next = r.high + 1
	}
	if next <= unicode.MaxRune {
		gaps = append(gaps, runeRange{next, unicode.MaxRune})
	}
	return gaps
}

func (s runeSet) intersection(other runeSet) runeSet {
	return s.inverse().union(other.inverse()).inverse()
}

// String returns the set in the syntax of Go's regular expressions.
func (s runeSet) String() string {
	if len(s) == 0 {
		return nothing
	}
	var b strings.Builder
	for _, r := range s {
		fmt.Fprintf(&b, `\x{%x}-\x{%x}`, r.low, r.high)
	}
	return "[" + b.String() + "]"
}
