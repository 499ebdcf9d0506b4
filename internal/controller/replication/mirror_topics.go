package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// CreateMirrorTopic returns the records that create a topic for a mirror, and the topic's id.
func (m *Manager) CreateMirrorTopic(name string, partitions int32, factor int16,
	settings []configs.Alteration) ([]metadata.Versioned, uuid.UUID, error) {
	if int(partitions) > m.Limit.Records() {
		return nil, uuid.Zero, m.Limit.TooManyPartitions()
	}
	t := creatableTopic{Name: name, NumPartitions: partitions, ReplicationFactor: factor}
	for _, s := range settings {
		t.Configs = append(t.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: s.Key, Value: s.Value})
	}
	records, result, err := m.createTopic(&t, true /* forwarded */)
	if err != nil {
		return nil, uuid.Zero, err
	}
	t.Configs = slices.DeleteFunc(t.Configs, func(c protocol.CreateTopicsRequestCreatableTopicConfig) bool {
		return slices.Contains(provisionalSettings, c.Name)
	})
	return records, result.TopicId, m.checkRules(&t, &result)
}

// provisionalSettings are unlimited while a mirror or a restore copies a topic, so no range judges them.
var provisionalSettings = []string{"retention.ms", "retention.bytes", "delete.retention.ms"}

// ChangeMirrorTopic returns the records that change a mirror topic's settings, and that raise its
// partition count unless that is 0.
func (m *Manager) ChangeMirrorTopic(name string, partitions int32, settings []configs.Alteration) ([]metadata.Versioned, error) {
	records, err := m.configs.AlterForMirror(name, settings)
	if err != nil || partitions == 0 {
		return records, err
	}
	added, err := m.addPartitions(&protocol.CreatePartitionsRequestCreatePartitionsTopic{Name: name, Count: partitions})
	return append(records, added...), err
}

// refuseMirrorTopic fails for a mirror topic, whose partition count is the source's.
func (m *Manager) refuseMirrorTopic(name string) error {
	if t := m.TopicByName(name); t != nil {
		if mirror, isReadOnly := m.configs.MirrorOf(name, t.ID); isReadOnly {
			return operation.Rejectf(kerr.PolicyViolation,
				"topic %s belongs to mirror %s; add the partitions at the source, or promote the topic first", name, mirror)
		}
	}
	return nil
}

// TopicID returns a topic's id, or zero if there is no such topic.
func (m *Manager) TopicID(name string) uuid.UUID {
	id, _ := m.idsByName.Get(name)
	return id
}
