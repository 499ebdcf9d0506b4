package protocol

import (
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// minISRTag is the number of an empty private tagged field. With it, a broker says that the replicas which a
// reassignment is adding do not raise its effective min.insync.replicas. It is in every UsageRequest, and in
// the response to a DescribeCluster request that has it. Kafka skips the field.
const minISRTag = 20323

func hasMinISRTag(tags []wire.Tag) bool {
	return wire.HasTag(tags, minISRTag)
}

// ConfirmMinISRExcludesAdding adds the field to the response if the request has it.
func (m *DescribeClusterResponse) ConfirmMinISRExcludesAdding(req *DescribeClusterRequest) {
	if hasMinISRTag(req.UnknownTags) {
		m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: minISRTag})
	}
}
