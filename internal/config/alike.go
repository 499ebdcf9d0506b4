package config

import (
	"slices"
	"strings"
)

// SuperUsersKey is the setting with the principals that no ACL binds.
const SuperUsersKey = "super.users"

// The settings that all brokers' files should have alike, because each replica applies its own broker's. For example, a broker with
// a shorter retention deletes records that the others were told to keep, as soon as it leads their partition.
var (
	alikeTopicDefaults = []string{
		"retention.ms", "retention.bytes", "local.retention.ms", "local.retention.bytes",
		"cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes",
	}
	alikeNodeKeys = []string{
		"offsets.retention.minutes", "remote.log.storage.system.enable", "ottla.remote.storage.url", "socket.request.max.bytes",
	}
)

// Alike returns the values that a broker's file gives those settings, also by default. Equal meanings have equal texts: both
// log.retention.hours=1 and log.retention.minutes=60 become log.retention.ms=3600000.
func (n *Node) Alike() map[string]string {
	values := map[string]string{SuperUsersKey: sortedSet(n.String(SuperUsersKey), ";")}
	defaults := Topic{Layers: Layers{Node: n}}
	for _, key := range alikeTopicDefaults {
		values[TopicSynonyms(key)[0].NodeKey] = sortedSet(defaults.String(key), ",")
	}
	for _, key := range alikeNodeKeys {
		values[key] = Redact(key, n.String(key))
	}
	return values
}

func sortedSet(list, separator string) string {
	var items []string
	for item := range strings.SplitSeq(list, separator) {
		if Trim(item) != "" {
			items = append(items, Trim(item))
		}
	}
	slices.Sort(items)
	return strings.Join(slices.Compact(items), separator)
}
