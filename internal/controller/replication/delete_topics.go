package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// DeleteTopics returns a RemoveTopicRecord for each topic that a request names, by name or by id.
// The response lists the rejected topics first.
func (m *Manager) DeleteTopics(requested []protocol.DeleteTopicsRequestDeleteTopicState, principal string,
	charge ChargeFunc) (operation.Result[*protocol.DeleteTopicsResponse], error) {
	resp := protocol.NewDeleteTopicsResponse()
	res := operation.Atomic(resp)
	addResult := func(name *string, id uuid.UUID, err error) {
		resp.Responses = append(resp.Responses, DeleteTopicResult(name, id, err))
	}
	var deleted []*Topic
	for _, t := range m.resolveDeletions(requested, addResult) {
		err := m.configs.Policy().CheckDeleteTopic(t.Name)
		if err == nil {
			err = charge(t.partitions.Len())
		}
		if err != nil {
			addResult(&t.Name, t.ID, err)
			continue
		}
		rec := metadata.NewRemoveTopicRecord()
		rec.TopicId = t.ID
		res.Records = append(res.Records, metadata.Versioned{Record: rec})
		addResult(&t.Name, t.ID, nil)
		deleted = append(deleted, t)
	}
	if len(res.Records) > m.Limit.Records() {
		return res, m.Limit.TooManyRecords()
	}
	for _, t := range deleted {
		m.logger.Info("Deleted topic",
			"topic", t.Name, "topicId", t.ID, "partitions", t.partitions.Len(), "principal", principal)
	}
	return res, nil
}

// DeleteTopicResult returns the response entry for one topic. err is nil if the topic was deleted.
func DeleteTopicResult(name *string, id uuid.UUID, err error) protocol.DeleteTopicsResponseDeletableTopicResult {
	r := protocol.NewDeleteTopicsResponseDeletableTopicResult()
	r.Name, r.TopicId = name, id
	r.ErrorCode, r.ErrorMessage = operation.CodeAndMessage(err)
	return r
}

// resolveDeletions returns the topics to delete, and calls reject for the other entries. A topic
// that the request lists more than once is not deleted, and gets a single error.
func (m *Manager) resolveDeletions(requested []protocol.DeleteTopicsRequestDeleteTopicState,
	reject func(name *string, id uuid.UUID, err error)) []*Topic {
	const alreadyRejected = -1 // replaces the count of a duplicate once it has its error
	nameCounts, idCounts := map[string]int{}, map[uuid.UUID]int{}
	for _, t := range requested {
		switch {
		case t.Name != nil && t.TopicId == uuid.Zero:
			nameCounts[*t.Name]++
		case t.Name == nil && t.TopicId != uuid.Zero:
			idCounts[t.TopicId]++
		}
	}
	var topics []*Topic
	selected := map[uuid.UUID]bool{}
	// First the entries without a name, which must have an id.
	for _, t := range requested {
		if t.Name != nil {
			continue
		}
		topic, ok := m.topics.Get(t.TopicId)
		switch {
		case t.TopicId == uuid.Zero:
			reject(nil, uuid.Zero, operation.Rejectf(kerr.InvalidRequest, "a topic to delete needs a name or an id"))
		case idCounts[t.TopicId] > 1:
			reject(nil, t.TopicId, operation.Rejectf(kerr.InvalidRequest, "the request lists topic id %s twice", t.TopicId))
			idCounts[t.TopicId] = alreadyRejected
		case idCounts[t.TopicId] == alreadyRejected:
		case !ok:
			reject(nil, t.TopicId, operation.Rejectf(kerr.UnknownTopicId, "topic id %s does not exist", t.TopicId))
		default:
			topics, selected[t.TopicId] = append(topics, topic), true
		}
	}
	// Then the entries with a name.
	for _, t := range requested {
		if t.Name == nil {
			continue
		}
		topic := m.TopicByName(*t.Name)
		switch {
		case t.TopicId != uuid.Zero:
			reject(t.Name, t.TopicId, operation.Rejectf(kerr.InvalidRequest,
				"topic %s: the entry has both a name and an id; give one", *t.Name))
		case nameCounts[*t.Name] > 1:
			reject(t.Name, uuid.Zero, operation.Rejectf(kerr.InvalidRequest, "the request lists topic %s twice", *t.Name))
			nameCounts[*t.Name] = alreadyRejected
		case nameCounts[*t.Name] == alreadyRejected:
		case topic == nil:
			reject(t.Name, uuid.Zero, errUnknownTopic(*t.Name))
		case selected[topic.ID] || idCounts[topic.ID] != 0:
			reject(t.Name, topic.ID, operation.Rejectf(kerr.InvalidRequest,
				"the request lists topic %s by name and by id; give one", *t.Name))
			topics = slices.DeleteFunc(topics, func(t *Topic) bool { return t.ID == topic.ID })
		default:
			topics, selected[topic.ID] = append(topics, topic), true
		}
	}
	return topics
}
