package topicpolicy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// Change is what a request does to one setting of a topic. Old and New are the topic's own values,
// and nil where it inherits the setting.
type Change struct {
	Key      string
	Old, New *string
	// Inherited has the value that each broker uses if the topic has none of its own. See DefaultChange.
	Inherited []*string
}

// CheckDeleteTopic refuses the deletion of a protected topic.
func (p *Policy) CheckDeleteTopic(topic string) error {
	return p.protect(topic, "it cannot be deleted")
}

// CheckDeleteRecords refuses DeleteRecords for a protected topic.
func (p *Policy) CheckDeleteRecords(topic string) error {
	return p.protect(topic, "its records cannot be deleted")
}

// CheckChange refuses a change that could cost a protected topic records, and a new value that is
// outside its range. The new value must be valid for its setting.
func (p *Policy) CheckChange(topic string, c Change) error {
	if c.keepsValue() {
		return nil
	}
	if harm := c.harm(); harm != "" {
		if err := p.protect(topic, harm); err != nil {
			return err
		}
	}
	if c.New == nil || p.isExempt(topic) {
		return nil
	}
	return p.checkRange(topic, c.Key, *c.New)
}

func (p *Policy) protect(topic, consequence string) error {
	if !matches(p.protected, topic) {
		return nil
	}
	return refuse(topic, "%s protects it, so %s; first change that pattern with ottla configs --alter --broker-defaults (it is %s)",
		config.ProtectedTopicsKey, consequence, shorten(p.protected))
}

// keepsValue reports whether the two values are at most spelled differently.
func (c Change) keepsValue() bool {
	if c.Old == nil || c.New == nil {
		return c.Old == c.New
	}
	return slices.Equal(c.items(*c.Old), c.items(*c.New))
}

// items returns a value in canonical form. The order of a list, such as compact,delete, does not count.
func (c Change) items(value string) []string {
	if d := config.Lookup(config.ScopeTopic, c.Key); d != nil {
		value = d.Canonical(value)
	}
	return slices.Sorted(strings.SplitSeq(value, ","))
}

// harm describes a change that a protected topic must not have. It returns "" for any other.
func (c Change) harm() string {
	const tiered = "remote.storage.enable"
	isRetention := c.Key == "retention.ms" || c.Key == "retention.bytes"
	switch {
	case !isRetention && c.Key != "cleanup.policy" && c.Key != tiered:
		return ""
	case c.New == nil && c.inheritsSame():
		return ""
	case c.New == nil:
		return fmt.Sprintf("%s=%.40s cannot be removed", c.Key, *c.Old)
	case isRetention && (config.IsForEver(c.Key, *c.New) || c.raises()):
		return ""
	case c.Old != nil:
		return fmt.Sprintf("%s cannot change from %.40s to %.40s", c.Key, *c.Old, *c.New)
	case c.Key == tiered && strings.EqualFold(config.Trim(*c.New), "false"): // no broker has another default
		return ""
	case c.keepsInherited():
		return ""
	}
	return fmt.Sprintf("%s=%.40s cannot replace the default that it inherits%s", c.Key, *c.New, c.describeInherited())
}

// raises reports whether the topic has a retention of its own, and the new one is at least as large.
func (c Change) raises() bool {
	return c.Old != nil && config.Range{Key: c.Key, Low: c.items(*c.Old)[0]}.Contains(*c.New)
}
