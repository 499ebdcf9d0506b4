package simtest

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/sim"
)

const (
	hoardTopic                    = "hoard"
	hoardPartitions, hoardRecords = 6, 20
	// hoardReserve is the reserve of a disk, and as much is free above it. A log is larger than both together.
	hoardReserve, hoardLogBytes = 256 << 10, 600 << 10
	// NuisanceReserve is the setting that NearlyFullDisk needs.
	NuisanceReserve = "ottla.log.disk.reserve.bytes=262144"
)

// hoard is a topic on one broker, whose logs are dirty. Each pass over one of them fails for lack of space.
type hoard struct {
	run     *WorkloadRun
	broker  *sim.Member
	created time.Duration
	firstMs int64 // the timestamp of the first records
}

func newHoard(r *WorkloadRun, broker *sim.Member) *hoard {
	h := &hoard{run: r, broker: broker, created: r.Now(), firstMs: r.Client.Now().UnixMilli()}
	r.Spawn(hoardTopic, func(a *Actor) {
		h.create(a)
		for p := range int32(hoardPartitions) {
			for key := range hoardRecords {
				h.produce(a, p, key, 0, hoardLogBytes/hoardRecords)
			}
		}
		h.limitDisk(a)
		for p := range int32(hoardPartitions) {
			h.produce(a, p, hoardRecords, 2, 0) // which is past segment.ms, and so rolls the segment
		}
		for {
			a.PauseFor(time.Second)
			h.limitDisk(a) // so that the growth of the metadata log does not fill the disk
		}
	})
	return h
}

func (h *hoard) limitDisk(a *Actor) {
	machine := h.broker.Machine
	total, free, err := machine.FS().Usage(sim.FirstDir)
	a.Fail(err)
	faults := machine.Disk().Faults()
	faults.Capacity = total - free + 2*hoardReserve
	machine.Disk().SetFaults(faults)
}

func (h *hoard) create(a *Actor) {
	req := CreateOn(hoardTopic, []int32{h.broker.ID})
	topic := &req.Topics[0]
	for p := int32(1); p < hoardPartitions; p++ {
		topic.Assignments = append(topic.Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{
			PartitionIndex: p, BrokerIds: []int32{h.broker.ID},
		})
	}
	topic.Configs = []protocol.CreateTopicsRequestCreatableTopicConfig{
		{Name: "cleanup.policy", Value: new("compact")}, {Name: "segment.ms", Value: new("1")}, {Name: "min.insync.replicas", Value: new("1")},
	}
	_, err := Retry(a, func() *sim.Member { return h.broker }, 7, req, func(r *protocol.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
	a.Fail(err)
}

func (h *hoard) produce(a *Actor, partition int32, key int, laterMs int64, bytes int) {
	b := record.NewBuilder(0, record.None)
	b.Append(h.firstMs+laterMs, fmt.Append(nil, key), make([]byte, bytes))
	batch, err := b.Build()
	a.Fail(err)
	req := ProduceTo(hoardTopic, batch)
	req.TopicData[0].PartitionData[0].Index = partition
	_, err = Retry(a, a.Leader(hoardTopic, partition), 9, req, func(r *protocol.ProduceResponse) int16 {
		return r.Responses[0].PartitionResponses[0].ErrorCode
	})
	a.Fail(err)
}

// failedPasses may count too few. It relies on the other logs being tiny: a failed pass reads its log once for the keys,
// and then reads and writes less than all of it.
func (h *hoard) failedPasses() int {
	return int((h.broker.Node.Logs().CleanerStats().Bytes + 2*hoardLogBytes) / (3 * hoardLogBytes))
}

// checkRest fails if the cleaner has not rested between two passes that fill the disk.
func (h *hoard) checkRest() error {
	const rest = 15 * time.Second
	elapsed := h.run.Now() - h.created
	if n := h.failedPasses(); n > 1+int(elapsed/rest) {
		return fmt.Errorf("%d passes of the cleaner have filled the disk of %s within %v", n, h.broker.Name, elapsed)
	}
	return nil
}
