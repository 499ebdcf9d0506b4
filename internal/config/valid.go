package config

import (
	"fmt"
	"slices"
	"strings"
)

// useOneOf begins the problem of a value that is not among a setting's options.
const useOneOf = "use one of "

// checkNumber applies a rule such as "[1,...]", "[0,...,1]" or "[1,...,9] or -1". compare tells on which side of
// a limit the number lies. It returns the problem, or nothing.
func checkNumber(rule string, n float64, compare func(limit string) int) string {
	rest, also := rule, ""
	if i := strings.Index(rule, " or "); i >= 0 {
		rest, also = rule[:i], rule[i+4:]
	}
	if !strings.HasPrefix(rest, "[") || !strings.Contains(rest, ",...") {
		return ""
	}
	if also != "" && fmt.Sprint(n) == also {
		return ""
	}
	lower, upper, _ := strings.Cut(strings.Trim(rest, "[]"), ",...")
	upper = strings.TrimPrefix(upper, ",")
	if also != "" {
		if compare(lower) < 0 || compare(upper) > 0 {
			return fmt.Sprintf("use %s to %s, or %s", lower, upper, also)
		}
		return ""
	}
	if compare(lower) < 0 {
		return "use at least " + lower
	}
	if upper != "" && compare(upper) > 0 {
		return "use at most " + upper
	}
	return ""
}

func checkString(rule, v string) string {
	switch {
	case rule == "non-empty string":
		if v == "" {
			return "use at least one character"
		}
		return ""
	case strings.HasPrefix(rule, "(case insensitive) ["):
		options := splitList(strings.Trim(strings.TrimPrefix(rule, "(case insensitive) "), "[]"))
		for _, o := range options {
			if Upper(o) == Upper(v) {
				return ""
			}
		}
		return useOneOf + strings.Join(options, ", ") + ", in upper or lower case"
	case strings.Contains(rule, "by_duration"):
		return checkOffsetReset(v)
	case strings.HasPrefix(rule, "[") && !strings.Contains(rule, "..."):
		options := splitList(strings.Trim(rule, "[]"))
		if !slices.Contains(options, v) {
			return useOneOf + strings.Join(options, ", ")
		}
	}
	return ""
}

// checkList returns the problem with the elements of a list, or nothing. Repeated elements are no error: Parse
// keeps the first of each.
func checkList(d *Def, items []string) string {
	switch rule := d.Valid; {
	case strings.HasPrefix(rule, "[partitionId]:[brokerId]"):
		return checkThrottledReplicas(items)
	case d.Name == "ottla.log.repair.discard.segments":
		return checkSegmentNames(items)
	case d.Name == ConfigRangesKey:
		if _, err := ParseRanges(strings.Join(items, ",")); err != nil {
			return err.Error()
		}
	case strings.HasPrefix(rule, "[") && !strings.Contains(rule, "..."):
		options := splitList(strings.Trim(rule, "[]"))
		for _, item := range items {
			if !slices.Contains(options, item) {
				return useOneOf + strings.Join(options, ", ")
			}
		}
	case slices.Contains(items, "") && !strings.HasPrefix(d.Name, "ottla."):
		return "an element is empty; remove the extra comma"
	}
	return ""
}

// mustNotBeEmpty names what a list that must have an element may hold, or nothing if it may be empty.
func mustNotBeEmpty(d *Def) string {
	switch d.Name {
	case "process.roles", "group.coordinator.rebalance.protocols":
		return "one or more of " + strings.Trim(d.Valid, "[]")
	case "controller.listener.names", "log.dirs", "log.dir", "listeners", "group.consumer.assignors", "group.share.assignors", "group.streams.assignors":
		return "at least one item"
	}
	return ""
}

// checkThrottledReplicas takes "*" alone, nothing, or pairs partition:broker.
func checkThrottledReplicas(items []string) string {
	if len(items) == 0 || slices.Equal(items, []string{"*"}) {
		return ""
	}
	for _, item := range items {
		p, b, ok := strings.Cut(Trim(item), ":")
		if Trim(item) != "" && (!ok || !isDigits(p) || !isDigits(b)) {
			return "use * for all replicas, or PARTITION:BROKER pairs such as 0:1,1:2"
		}
	}
	return ""
}

// checkSegmentNames takes names such as orders-0:1200.
func checkSegmentNames(items []string) string {
	for _, item := range items {
		partition, base, _ := strings.Cut(item, ":")
		if dash := strings.LastIndexByte(partition, '-'); dash < 1 || !isDigits(partition[dash+1:]) || !isDigits(base) {
			return "use TOPIC-PARTITION:BASE_OFFSET, such as orders-0:1200, as the damaged_replica condition gives it"
		}
	}
	return ""
}

func isDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}
