package topic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
)

type listedTopicJSON struct {
	Topic string `json:"topic"`
}

type topicJSON struct {
	Topic             string             `json:"topic"`
	ID                *string            `json:"id"`
	PartitionCount    *int               `json:"partitionCount"`
	ReplicationFactor *int               `json:"replicationFactor"`
	Configs           map[string]*string `json:"configs"`
	Partitions        []partitionJSON    `json:"partitions"`
	Error             *string            `json:"error"`
}

type partitionJSON struct {
	Partition    int32   `json:"partition"`
	Leader       *int32  `json:"leader"`
	Replicas     []int32 `json:"replicas"`
	ISR          []int32 `json:"isr"`
	ELR          []int32 `json:"elr"`
	LastKnownELR []int32 `json:"lastKnownElr"`
	Adding       []int32 `json:"adding"`
	Removing     []int32 `json:"removing"`
}

func (d *topicDescription) json(shown []*partitionDescription) topicJSON {
	out := topicJSON{Topic: d.name, Partitions: []partitionJSON{}, Error: command.ErrorText(d.err)}
	if !d.id.IsZero() {
		out.ID = new(d.id.String())
	}
	if len(d.partitions) > 0 {
		out.PartitionCount = new(len(d.partitions))
		out.ReplicationFactor = new(d.partitions[0].replicationFactor())
	}
	if d.err == nil {
		out.Configs = map[string]*string{}
		for _, c := range d.configs {
			if c.Source != kmsg.ConfigSourceDefaultConfig {
				out.Configs[c.Name] = c.Value
			}
		}
	}
	for _, p := range shown {
		out.Partitions = append(out.Partitions, partitionJSON{
			Partition: p.index, Leader: command.Known(p.leader), Replicas: p.replicas, ISR: ids(p.isr, true),
			ELR: ids(p.elr, !p.noELR), LastKnownELR: ids(p.lastKnownELR, !p.noELR),
			Adding: ids(p.move.AddingReplicas, d.hasMoves), Removing: ids(p.move.RemovingReplicas, d.hasMoves),
		})
	}
	return out
}

// ids tells an empty list from an unknown one.
func ids(list []int32, isKnown bool) []int32 {
	if !isKnown {
		return nil
	}
	return append([]int32{}, list...)
}
