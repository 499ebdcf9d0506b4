package config

import (
	"errors"
	"fmt"
	"math/big"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/limits/pattern"
)

// This file has the syntax of the settings that package topicpolicy enforces.

// The settings that protect topics, and those with the rules for new ones.
const (
	ProtectedTopicsKey = "ottla.topic.protected.regex"
	ExemptTopicsKey    = "ottla.topic.policy.exempt.regex"
	TopicNamesKey      = "ottla.topic.policy.name.regex"
	MinReplicasKey     = "ottla.topic.policy.min.replication.factor"
	MaxPartitionsKey   = "ottla.topic.policy.max.partitions"
	ConfigRangesKey    = "ottla.topic.policy.config.ranges"
)

// TopicPolicyKeys lists those settings. They count only as dynamic settings of the whole cluster,
// so that all nodes agree.
var TopicPolicyKeys = [...]string{ProtectedTopicsKey, ExemptTopicsKey, TopicNamesKey, MinReplicasKey, MaxPartitionsKey, ConfigRangesKey}

func isTopicPolicyKey(key string) bool { return slices.Contains(TopicPolicyKeys[:], key) }

var errClusterOnly = errors.New("it counts only if it is set for the whole cluster at run time; " +
	"set it with ottla configs --alter --broker-defaults")

// CheckTopicPolicy says why a dynamic layer cannot hold a value of one of TopicPolicyKeys. It
// accepts all other settings.
func CheckTopicPolicy(level Level, key, value string) error {
	if !isTopicPolicyKey(key) {
		return nil
	}
	if err := checkTopicPolicyPlace(level, value); err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	_, err := Lookup(ScopeNode, key).Parse(value)
	return err
}

func checkTopicPolicyPlace(level Level, value string) error {
	switch {
	case level != ClusterLevel:
		return errClusterOnly
	case hasPlaceholder(value):
		return errors.New("a config provider could give each node another value; write the value itself")
	}
	return nil
}

// dropTopicPolicy takes the settings out of those of the file, whatever their values are.
func (n *Node) dropTopicPolicy() {
	for _, key := range TopicPolicyKeys {
		if e, isGiven := n.originals[key]; isGiven {
			n.dropped = append(n.dropped, &problem{key, e, errClusterOnly})
			delete(n.originals, key)
		}
	}
}

// checkPatternEscapes fails if a line of a properties file would lose a backslash of a pattern. For example,
// ledger-v\d+ would become ledger-vd+, which is valid and protects nothing.
func checkPatternEscapes(key string, line []byte) error {
	if !isTopicPolicyKey(key) || !strings.HasSuffix(key, ".regex") {
		return nil
	}
	const meant = `\:=#! u` // the escapes that Java's Properties.store writes
	for i := 0; i+1 < len(line); i++ {
		if line[i] != '\\' {
			continue
		}
		i++
		if strings.IndexByte(meant, line[i]) < 0 {
			return fmt.Errorf(`%s: a properties file drops the backslash of \%c, which changes the pattern; write \\%[2]c`, key, line[i])
		}
	}
	return nil
}

// TopicPolicyInFile returns the entries of the node's file that name one of TopicPolicyKeys, where they have no effect.
func (n *Node) TopicPolicyInFile() (entries []Entry) {
	for _, p := range n.dropped {
		if isTopicPolicyKey(p.at.Key) && Trim(p.at.Value) != "" {
			entries = append(entries, p.at)
		}
	}
	return entries
}

// checkTopicPattern returns the problem with a pattern of topic names, or nothing. A pattern such
// as "orders,payments" is valid RE2, but would silently match no topic.
func checkTopicPattern(expression string) string {
	if _, err := pattern.Size(expression); err != nil {
		return fmt.Sprintf("use a regular expression in RE2's syntax, such as payments|audit-.* (%v)", err)
	}
	tree, _ := syntax.Parse(expression, syntax.Perl) // Size has parsed it
	if r, exists := foreignLiteral(tree); exists {
		return fmt.Sprintf("no topic name contains %q; write names without quotes or spaces and separate them with |, as in payments|audit-.*", r)
	}
	return ""
}

// foreignLiteral returns a character that an expression demands, and that no topic name has.
func foreignLiteral(re *syntax.Regexp) (r rune, exists bool) {
	const legal = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	if re.Op == syntax.OpLiteral {
		if i := slices.IndexFunc(re.Rune, func(r rune) bool { return !strings.ContainsRune(legal, r) }); i >= 0 {
			return re.Rune[i], true
		}
	}
	for _, sub := range re.Sub {
		if r, exists := foreignLiteral(sub); exists {
			return r, true
		}
	}
	return 0, false
}

// Range holds the inclusive limits of a topic setting, as in min.insync.replicas=2..3.
type Range struct {
	Key       string
	Low, High string // canonical numbers; empty where the range is open
}

// ParseRanges reads a value of ConfigRangesKey.
func ParseRanges(list string) (ranges []Range, _ error) {
	for _, item := range splitList(list) {
		if item == "" {
			continue
		}
		r, err := parseRange(item)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(ranges, func(other Range) bool { return other.Key == r.Key }) {
			return nil, fmt.Errorf("%s has two ranges; give it one", r.Key)
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

func parseRange(item string) (r Range, err error) {
	key, limits, _ := strings.Cut(item, "=")
	low, high, isRange := strings.Cut(limits, "..")
	if !isRange || strings.HasPrefix(high, ".") || Trim(low+high) == "" {
		return r, fmt.Errorf("%q is no range; write SETTING=LOW..HIGH with one limit or both, as in retention.ms=3600000..,min.insync.replicas=2..3", item)
	}
	r.Key = Trim(key)
	d := Lookup(ScopeTopic, r.Key)
	if d == nil || !slices.Contains([]Type{TypeShort, TypeInt, TypeLong, TypeDouble}, d.Type) {
		return r, fmt.Errorf("%q is no topic setting with a number as its value; name one such as retention.ms", r.Key)
	}
	if r.Low, err = parseLimit(d, low); err != nil {
		return r, err
	}
	if r.High, err = parseLimit(d, high); err != nil {
		return r, err
	}
	if r.Low != "" && !r.Contains(r.Low) {
		return r, fmt.Errorf("the range of %s is empty; write the lower limit first", r.Key)
	}
	return r, nil
}

func parseLimit(d *Def, text string) (string, error) {
	if Trim(text) == "" {
		return "", nil
	}
	limit, err := (&Def{Name: d.Name, Type: d.Type}).Parse(text)
	switch {
	case err != nil || amountOf(d.Name, limit) == nil:
		return "", fmt.Errorf("%q is no value of %s; write a plain number without a unit, and separate ranges with commas", Trim(text), d.Name)
	case isRetention(d.Name) && strings.HasPrefix(limit, "-"):
		return "", fmt.Errorf("a limit of %s cannot be negative; to allow a retention of for ever, leave out the upper limit", d.Name)
	}
	return limit, nil
}

// Contains reports whether a value of the setting is within the limits. A retention of for ever is
// above any number. A local retention of -2 stands for the topic's retention, and is in every range.
func (r Range) Contains(value string) bool {
	value = Lookup(ScopeTopic, r.Key).Canonical(value)
	if strings.HasPrefix(r.Key, "local.retention.") && value == "-2" {
		return true
	}
	isAtMost := func(a, b string) bool {
		x, y := amountOf(r.Key, a), amountOf(r.Key, b)
		return x != nil && y != nil && x.Cmp(y) <= 0
	}
	return (r.Low == "" || isAtMost(r.Low, value)) && (r.High == "" || isAtMost(value, r.High))
}

func isRetention(key string) bool {
	key = strings.TrimPrefix(key, "local.")
	return key == "retention.ms" || key == "retention.bytes"
}

// IsForEver reports whether a value of a topic setting is a retention without a limit.
func IsForEver(key, value string) bool {
	n, err := parseInt(Trim(value), 64)
	return isRetention(key) && err == nil && n < 0
}

// amountOf returns a canonical value as a number that is exact for all 64-bit integers, or nil.
func amountOf(key, value string) *big.Float {
	if IsForEver(key, value) {
		return new(big.Float).SetInf(false)
	}
	n, _, _ := big.ParseFloat(value, 10, 64, big.ToNearestEven) // nil for a text that is no number
	return n
}
