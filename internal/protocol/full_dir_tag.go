package protocol

import "github.com/ottla-io/ottla/internal/protocol/wire"

// fullDirTag is the number of an empty private tagged field of a directory in a DescribeLogDirs response.
// It says that the directory is down to its reserve, whose size a client cannot know. Kafka skips the field.
const fullDirTag = 20322

// SetFull adds the field to a directory of a response of version 2 or later.
func (m *DescribeLogDirsResponseDescribeLogDirsResult) SetFull() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: fullDirTag})
}
