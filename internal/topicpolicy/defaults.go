package topicpolicy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// DefaultChange is what a request does to the value that topics inherit for the setting Key. Old and New have one
// value for each broker, in the same order. A value is nil if it comes from a file that the controller does not know.
type DefaultChange struct {
	Key      string
	Old, New []*string
}

// IsHarmless reports whether every broker is known to keep at least the records that it keeps now.
func (c DefaultChange) IsHarmless() bool {
	return slices.EqualFunc(c.Old, c.New, func(old, next *string) bool {
		change := Change{Key: c.Key, Old: old, New: next}
		return change.keepsValue() || change.harm() == ""
	})
}

// Refusal returns the error for a change that is not harmless, if a protected topic inherits the setting.
func (c DefaultChange) Refusal(topic string) error {
	return refuse(topic, "%s protects it, and it inherits %s, so this change of the brokers' default could delete its records; "+
		"first give the topic its own value with ottla configs --alter --topic %[3]s --add-config %[2]s=%[4]s",
		config.ProtectedTopicsKey, c.Key, topic, c.safeValue())
}

// safeValue returns the value that all brokers use now, or a placeholder if they differ or one is unknown.
func (c DefaultChange) safeValue() string {
	now := Change{Key: c.Key, Old: c.Old[0], Inherited: c.Old}
	switch {
	case now.Old == nil || !now.inheritsSame():
		return "VALUE"
	case strings.Contains(*now.Old, ","):
		return "[" + *now.Old + "]"
	}
	return *now.Old
}

// keepsInherited reports whether a topic's first value of its own is harmless on every broker.
func (c Change) keepsInherited() bool {
	own := slices.Repeat([]*string{c.New}, len(c.Inherited))
	return len(c.Inherited) > 0 && DefaultChange{Key: c.Key, Old: c.Inherited, New: own}.IsHarmless()
}

// inheritsSame reports whether a topic would get its present value from every broker.
func (c Change) inheritsSame() bool {
	differs := func(value *string) bool { return !Change{Key: c.Key, Old: c.Old, New: value}.keepsValue() }
	return len(c.Inherited) > 0 && !slices.ContainsFunc(c.Inherited, differs)
}

// Longest returns the value that keeps the most records. That is own for a cleanup.policy, whose values have no order.
func Longest(key, own string, others []*string) string {
	for _, other := range others {
		change := Change{Key: key, Old: &own, New: other}
		if other != nil && change.harm() == "" {
			own = *other
		}
	}
	return own
}

// Protects reports whether the pattern of protected topics matches a name.
func (p *Policy) Protects(topic string) bool { return matches(p.protected, topic) }

// describeInherited continues a sentence about the default of a topic's setting.
func (c Change) describeInherited() string {
	if len(c.Inherited) == 0 || slices.Contains(c.Inherited, nil) {
		return ", which the controller does not know for every broker"
	}
	var values []string
	for _, value := range c.Inherited {
		values = append(values, *value)
	}
	slices.Sort(values)
	return fmt.Sprintf(" (%.80s)", strings.Join(slices.Compact(values), " or "))
}
