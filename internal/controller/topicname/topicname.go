package topicname

import (
	"strings"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
)

// maxLength limits a topic name so that a partition's directory name, topic-partition, fits into
// 255 bytes.
const maxLength = 249

// Validate returns INVALID_TOPIC_EXCEPTION if a topic cannot have the given name.
func Validate(name string) error {
	switch {
	case name == "":
		return operation.Rejectf(kerr.InvalidTopicException, "the topic name is empty")
	case name == "." || name == "..":
		return operation.Rejectf(kerr.InvalidTopicException, "topic name %q is reserved; choose another name", name)
	case len(name) > maxLength:
		return operation.Rejectf(kerr.InvalidTopicException,
			"topic name %q has %d bytes; use at most %d", name, len(name), maxLength)
	}
	for _, c := range name {
		legal := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
		if !legal {
			return operation.Rejectf(kerr.InvalidTopicException,
				"topic name %q contains %q; use only a-z, A-Z, 0-9, '.', '_' and '-'", name, c)
		}
	}
	return nil
}

// CanCollide reports whether a name contains '.' or '_'. Metric names do not distinguish the two
// characters, so two topics may not have names that differ only in them.
func CanCollide(name string) bool { return strings.ContainsAny(name, "._") }

// CollisionKey returns a key that is the same for all names that collide with each other.
func CollisionKey(name string) string { return strings.ReplaceAll(name, ".", "_") }
