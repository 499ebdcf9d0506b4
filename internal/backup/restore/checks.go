package restore

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// This file finds, before any change, what would stop a restore halfway.

// checkRights tries the requests that follow the copy. The mirror's dry run covers the others.
func (r *run) checkRights() error {
	if err := r.alterTopics(r.plan.Topics, true /* validateOnly */, deleteRetention); isDenial(err) {
		return fmt.Errorf("the restore has to change the topics' settings; grant the user AlterConfigs on them: %w", err)
	}
	if len(r.plan.ACLs) > 0 {
		m, err := r.metadata([]string{})
		if err == nil {
			_, err = task.Await(r.task, func(done func([]acl.Binding, error)) { r.cluster.ACLs(m, done) })
		}
		if errors.Is(err, source.ErrNoAuthorizer) {
			return errNoAuthorizer
		}
	}
	return r.alterQuotas(true /* validateOnly */)
}

func (r *run) metadata(topics []string) (*source.Metadata, error) {
	return task.Await(r.task, func(done func(*source.Metadata, error)) { r.cluster.Metadata(topics, done) })
}

// checkRecords locates the records, and checks that their objects exist. Only the copy reads them.
func (r *run) checkRecords(c *archive.Checkpoint) error {
	p := r.plan
	if err := p.locate(r.archive, c, r.Scratch); err != nil {
		return err
	}
	// A continued restore may be past an object, and one that accepts damage names its exact losses as it reads.
	if !p.IsResumed && (r.DryRun || !r.AcceptDamage) {
		missing, err := r.archive.MissingObjects(p.index)
		if err != nil {
			return err
		}
		p.Losses = append(p.Losses, missing...)
	}
	if len(p.Losses) == 0 || r.AcceptDamage {
		return nil
	}
	if expired := r.checkHorizon(c.Number); expired != nil && !p.IsResumed {
		return expired
	}
	return errLoss(p.Losses, p.index.Damage)
}

// checkSpace refuses a restore that would fill a disk, since the broker would then refuse all producers.
func (r *run) checkSpace(planned []mirrorapi.PlannedTopic) error {
	if r.plan.IsResumed || r.AcceptSpace {
		return nil
	}
	needed := r.plan.bytesPerBroker(planned, len(r.destination.brokers))
	for _, b := range r.destination.brokers {
		broker := r.destination.at(b.Host, b.Port)
		free, err := broker.freeBytes(b.NodeId)
		broker.disconnect()
		if err != nil {
			r.plan.Warnings = append(r.plan.Warnings, fmt.Sprintf("the free space of broker %d was not checked: %v", b.NodeId, err))
		} else if free < needed {
			return fmt.Errorf("the restore needs about %s on each broker, and broker %d has %s above its disk reserve; "+
				"free some space, restore fewer topics with --exclude, or try anyway with --accept space", plural.Bytes(needed), b.NodeId, plural.Bytes(free))
		}
	}
	return nil
}

// warnOfMinISR names the topics that cannot commit their records on the brokers that run. It does not
// refuse them, because their setting can be lowered only once they exist.
func (r *run) warnOfMinISR(planned []mirrorapi.PlannedTopic) {
	const key = "min.insync.replicas"
	running := int64(len(r.destination.brokers))
	if running == 0 {
		return
	}
	byDefault := r.destination.brokerSetting(r.destination.brokers[0].NodeId, key)
	for _, at := range planned {
		minISR, err := strconv.ParseInt(r.plan.byName[at.Name].Settings[key], 10, 64)
		if err != nil {
			minISR = byDefault
		}
		if min(minISR, int64(at.ReplicationFactor)) > running {
			r.plan.Warnings = append(r.plan.Warnings, fmt.Sprintf("topic %s has %s=%d, so the restore will wait until more brokers run, "+
				"or until you run ottla configs --alter --topic %s --add-config %s=%d", at.Name, key, minISR, at.Name, key, running))
		}
	}
}

// bytesPerBroker returns an even share of all replicas, or the largest partition, which any broker may get.
func (p *Plan) bytesPerBroker(planned []mirrorapi.PlannedTopic, brokers int) int64 {
	var total, largest int64
	for _, at := range planned {
		t := p.byName[at.Name]
		total += t.Bytes * int64(min(int(at.ReplicationFactor), brokers))
		for _, part := range t.partitions {
			largest = max(largest, part.span.Bytes)
		}
	}
	return max(total/int64(max(brokers, 1)), largest)
}

// freeBytes returns what producers can still write to a broker.
func (d *destination) freeBytes(id int32) (free int64, _ error) {
	req := &protocol.DescribeLogDirsRequest{Topics: []protocol.DescribeLogDirsRequestDescribableLogDirTopic{}}
	resp, err := ask[*protocol.DescribeLogDirsResponse](d, req, 5)
	if err == nil {
		err = kerr.FromCode(resp.ErrorCode)
	}
	if err != nil {
		return 0, err
	}
	reserve := d.brokerSetting(id, "ottla.log.disk.reserve.bytes")
	for _, dir := range resp.Results {
		switch {
		case dir.ErrorCode != kerr.None || dir.IsCordoned:
		case dir.TotalBytes <= 0:
			return 0, fmt.Errorf("the size of %s is unknown", dir.LogDir)
		default:
			free += max(dir.UsableBytes-space.ReserveOf(reserve, dir.TotalBytes), 0)
		}
	}
	return free, nil
}

// brokerSetting returns a numeric setting, or -1 if the user may not read it.
func (d *destination) brokerSetting(id int32, key string) int64 {
	const brokerResource = 4
	resp, err := ask[*protocol.DescribeConfigsResponse](d, &protocol.DescribeConfigsRequest{
		Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{{
			ResourceType: brokerResource, ResourceName: strconv.Itoa(int(id)), ConfigurationKeys: []string{key},
		}},
	}, 4)
	if err == nil && len(resp.Results) == 1 && len(resp.Results[0].Configs) == 1 {
		if value, err := strconv.ParseInt(*cmp.Or(resp.Results[0].Configs[0].Value, new("")), 10, 64); err == nil {
			return value
		}
	}
	return -1
}
