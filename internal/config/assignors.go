package config

import (
	"slices"
	"strings"
)

// assignorClasses has, for each setting that lists assignors, the short name of each built-in class.
var assignorClasses = map[string]map[string]string{
	"group.consumer.assignors": {"assignor.UniformAssignor": "uniform", "assignor.RangeAssignor": "range"},
	"group.share.assignors":    {"assignor.SimpleAssignor": "simple"},
	"group.streams.assignors":  {"streams.assignor.StickyTaskAssignor": "sticky"},
}

// AssignorName is the short name of an item of the setting key; "" if it is not built in.
func AssignorName(key, item string) string {
	given, isClass := strings.CutPrefix(item, "org.apache.kafka.coordinator.group.")
	for class, name := range assignorClasses[key] {
		if item == name || isClass && given == class {
			return name
		}
	}
	return ""
}

// namesCustomAssignor reports whether a setting lists an assignor that is a Java plugin.
func namesCustomAssignor(key, value string) bool {
	return assignorClasses[key] != nil && slices.ContainsFunc(splitList(value), func(item string) bool { return AssignorName(key, item) == "" })
}
