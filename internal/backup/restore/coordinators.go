package restore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
)

const offsetsTopic = "__consumer_offsets"

// checkCoordinators refuses a restore of groups whose promotion would wait for a coordinator. The
// promotion needs all coordinators, not only those of the restored groups.
func (r *run) checkCoordinators() error {
	if r.plan.IsResumed || r.AcceptOffsets || len(r.plan.Groups) == 0 {
		return nil
	}
	if outage := r.coordinatorOutage(); outage != nil {
		return fmt.Errorf("cannot restore the groups' offsets, because %w; start the missing brokers, or restore only the records with --groups '', "+
			"keep the consumers stopped, and later repeat the command with --offsets-only --at %s and their --groups", outage, archive.FormatTime(r.plan.TimeMs))
	}
	return nil
}

// checkCoordinatorsOf fails if one of some groups has no coordinator. It sends FindCoordinator
// only during an outage, because that request otherwise creates __consumer_offsets.
func (r *run) checkCoordinatorsOf(ids []string) error {
	outage := r.coordinatorOutage()
	if outage == nil {
		return nil
	}
	for _, id := range ids {
		if _, err := r.destination.findCoordinator(id); errors.Is(err, kerr.CoordinatorNotAvailable) {
			return fmt.Errorf("group %q has no coordinator: %w; start the missing brokers, or leave the group out with --groups", id, outage)
		}
	}
	return nil
}

// coordinatorOutage returns why some groups have no coordinator. It returns nil if it cannot tell,
// and only warns of coordinators that cannot commit.
func (r *run) coordinatorOutage() error {
	m, _ := r.metadata([]string{offsetsTopic})
	if m == nil || m.Topics[offsetsTopic] == nil {
		return nil
	}
	t := m.Topics[offsetsTopic]
	if errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
		return r.destination.checkOffsetsTopicFits()
	}
	if i := slices.IndexFunc(t.Leaders, func(l source.Leader) bool { return l.Addr == "" }); i >= 0 {
		return fmt.Errorf("%s-%d has no leader", offsetsTopic, i)
	}
	r.warnOfCoordinatorISR(m)
	return nil
}

// warnOfCoordinatorISR names a partition of __consumer_offsets that is below its min ISR. That is
// no refusal, because the restored groups may all be in other partitions.
func (r *run) warnOfCoordinatorISR(m *source.Metadata) {
	const key = "min.insync.replicas"
	t := m.Topics[offsetsTopic]
	if len(t.ShrunkISRs) == 0 {
		return
	}
	settings, _ := task.Await(r.task, func(done func(map[string]source.Settings, error)) {
		r.cluster.Settings(m, []string{offsetsTopic}, []string{key}, done)
	})
	minISR, _ := strconv.Atoi(settings[offsetsTopic].Values[key]) // 0 if the user may not read it
	for _, i := range slices.Sorted(maps.Keys(t.ShrunkISRs)) {
		if t.ShrunkISRs[i] < min(minISR, t.ReplicasOf(i)) {
			r.noteOnce(fmt.Sprintf("Warning: %s-%d has fewer in-sync replicas than %s=%d. "+
				"The offsets of its groups cannot be set until you start the missing brokers.", offsetsTopic, i, key, minISR))
			return
		}
	}
}

// checkOffsetsTopicFits fails if too few brokers have registered to create __consumer_offsets.
func (d *destination) checkOffsetsTopicFits() error {
	const key = "offsets.topic.replication.factor"
	req := protocol.NewDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, _ := ask[*protocol.DescribeClusterResponse](d, req, 2)
	if resp == nil || len(resp.Brokers) == 0 || len(d.brokers) == 0 {
		return nil
	}
	if factor := d.brokerSetting(d.brokers[0].NodeId, key); factor > int64(len(resp.Brokers)) {
		return fmt.Errorf("%s cannot create %s with %s=%d", plural.Count(len(resp.Brokers), "broker"), offsetsTopic, key, factor)
	}
	return nil
}

func (d *destination) findCoordinator(group string) (*protocol.FindCoordinatorResponse, error) {
	found, err := ask[*protocol.FindCoordinatorResponse](d, &protocol.FindCoordinatorRequest{Key: group}, 3)
	if err != nil {
		return nil, err
	}
	return found, kerr.FromCode(found.ErrorCode)
}
