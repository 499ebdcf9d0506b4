package registration

import (
	"fmt"
	"strings"
)

// String returns the text that the metadata shell prints for a partition, which equals that of
// Kafka's shell.
func (p *Partition) String() string {
	return fmt.Sprintf("PartitionRegistration(replicas=%s, directories=%s, isr=%s, removingReplicas=%s, "+
		"addingReplicas=%s, elr=%s, lastKnownElr=%s, leader=%d, leaderRecoveryState=%s, leaderEpoch=%d, partitionEpoch=%d)",
		ListText(p.Replicas), ListText(p.Directories), ListText(p.ISR), ListText(p.RemovingReplicas), ListText(p.AddingReplicas),
		ListText(p.ELR), ListText(p.LastKnownELR), p.Leader, recoveryText(p.LeaderRecoveryState), p.LeaderEpoch, p.PartitionEpoch)
}

// Diff lists the fields that differ from prev, or returns an empty string.
func (p *Partition) Diff(prev *Partition) string {
	var parts []string
	add := func(name, from, to string) {
		if from != to {
			parts = append(parts, name+": "+from+" -> "+to)
		}
	}
	add("replicas", ListText(prev.Replicas), ListText(p.Replicas))
	add("directories", ListText(prev.Directories), ListText(p.Directories))
	add("isr", ListText(prev.ISR), ListText(p.ISR))
	add("removingReplicas", ListText(prev.RemovingReplicas), ListText(p.RemovingReplicas))
	add("addingReplicas", ListText(prev.AddingReplicas), ListText(p.AddingReplicas))
	add("leader", fmt.Sprint(prev.Leader), fmt.Sprint(p.Leader))
	add("leaderRecoveryState", recoveryText(prev.LeaderRecoveryState), recoveryText(p.LeaderRecoveryState))
	add("leaderEpoch", fmt.Sprint(prev.LeaderEpoch), fmt.Sprint(p.LeaderEpoch))
	add("elr", ListText(prev.ELR), ListText(p.ELR))
	add("lastKnownElr", ListText(prev.LastKnownELR), ListText(p.LastKnownELR))
	add("partitionEpoch", fmt.Sprint(prev.PartitionEpoch), fmt.Sprint(p.PartitionEpoch))
	return strings.Join(parts, ", ")
}

// ListText formats a list as the metadata shell prints it: [1, 2].
func ListText[T any](list []T) string {
	var b strings.Builder
	b.WriteByte('[')
	for i := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprint(&b, list[i])
	}
	b.WriteByte(']')
	return b.String()
}

func recoveryText(state int8) string {
	if state == Recovering {
		return "RECOVERING"
	}
	return "RECOVERED"
}
