package cutover

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// Setting is a setting of a topic or a group, with its effective values.
type Setting struct {
	Key, Source, Destination string
	// IsOwn is set if the source sets it on the topic or the group, and does not inherit it.
	IsOwn bool
	// Invalid is why the destination cannot take the source's value.
	Invalid string
}

// GroupSettings are the settings that a group sets at the source.
type GroupSettings struct {
	Group    string
	Settings []Setting
}

// Overrides returns how the settings that a topic or a group sets itself must change at the destination. copied holds
// the source's values as they were last copied. A value that an operator has set at the destination stays.
func Overrides(source, copied, destination map[string]string) (set map[string]string, unset []string) {
	set = map[string]string{}
	isCopy := func(key string) bool {
		last, wasCopied := copied[key]
		value, isSet := destination[key]
		return wasCopied && isSet && value == last
	}
	for key, value := range source {
		if current, isSet := destination[key]; !isSet || current != value && isCopy(key) {
			set[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(copied)) {
		if _, exists := source[key]; !exists && isCopy(key) {
			unset = append(unset, key)
		}
	}
	return set, unset
}

// Assignments returns settings as ottla configs takes them.
func Assignments(settings map[string]string) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		all = append(all, key+"="+settings[key])
	}
	return strings.Join(all, ",")
}

// compareSettings reports a default that differs once, however many topics inherit it.
func (c *comparison) compareSettings() {
	inheritedBy := map[Setting][]string{}
	for _, t := range c.Topics {
		for _, s := range t.Settings {
			if s.IsOwn {
				c.compareOwn(c.about(mirrorapi.KindSettings, t.Name, ""), "topic", t.Name, s)
			} else if s.Invalid != "" || s.Source != s.Destination {
				inheritedBy[s] = append(inheritedBy[s], t.Name)
			}
		}
	}
	for _, s := range slices.SortedFunc(maps.Keys(inheritedBy), func(a, b Setting) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(inheritedBy[a][0], inheritedBy[b][0]))
	}) {
		names := inheritedBy[s]
		about, more := c.about(mirrorapi.KindSettings, names[0], ""), andMore(len(names), "topics")
		if s.Invalid != "" {
			about.warn("choose a value with ottla configs --alter --topic "+names[0], "topic %s%s inherits %s=%s at the source, which is not copied: %s",
				names[0], more, s.Key, s.Source, s.Invalid)
		} else {
			about.warn(s.unlessWeaker("change the brokers' default, or run "+alter("topic", names[0], s)),
				"topic %s%s inherits %s=%s at the source, and has %s at the destination",
				names[0], more, s.Key, s.Source, s.Destination)
		}
	}
	for _, g := range c.GroupSettings {
		for _, s := range g.Settings {
			c.compareOwn(c.about(mirrorapi.KindSettings, "", g.Group), "group", g.Group, s)
		}
	}
}

func (c *comparison) compareOwn(about subject, kind, name string, s Setting) {
	about.f.Setting = s.Key + "=" + s.Source
	switch {
	case s.Invalid != "":
		about.warn("if it matters, choose a value with ottla configs --alter --"+kind+" "+ShellWord(name), "%s %s sets %s=%s at the source, which is not copied: %s",
			kind, ShellWord(name), s.Key, s.Source, s.Invalid)
	case s.Source != s.Destination:
		about.warn(s.unlessWeaker("run "+alter(kind, name, s)), "%s %s sets %s=%s at the source, and has %s at the destination", kind, ShellWord(name), s.Key, s.Source,
			cmp.Or(s.Destination, "the default"))
	}
}

func alter(kind, name string, s Setting) string {
	value := s.Source
	if strings.Contains(value, ",") {
		value = "[" + value + "]"
	}
	return "ottla configs --alter --" + kind + " " + ShellWord(name) + " --add-config " + ShellWord(s.Key+"="+value)
}

// unlessWeaker returns the advice to take the source's value, unless that would put acknowledged records at risk.
func (s Setting) unlessWeaker(advice string) string {
	source, sourceErr := strconv.Atoi(s.Source)
	destination, _ := strconv.Atoi(s.Destination)
	switch {
	case s.Key == "min.insync.replicas" && sourceErr == nil && source < destination:
		return "keep the destination's safer value, with which acks=all writes need more replicas in sync"
	case s.Key == "unclean.leader.election.enable" && s.Source == "true":
		return "keep the destination's safer value, with which a partition waits for a replica that has all its records"
	}
	return advice
}
