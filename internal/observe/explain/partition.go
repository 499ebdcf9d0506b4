package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Partition explains a partition.
func (l *Ledger) Partition(topic string, index int32) *Explanation {
	x := &Explanation{topic: topic}
	name := fmt.Sprintf("%s-%d", topic, index)
	t, p := l.End.Topics.ByName(topic), l.End.Topics.Partition(topic, index)
	if p == nil {
		l.absent(x, topic, t, name)
		return x
	}
	x.State = fmt.Sprintf("%s is led by broker %d, in epoch %d. Replicas: %s, in sync: %s.", name, p.Leader, p.LeaderEpoch, IDs(p.Replicas), IDs(p.ISR))
	if p.Leader < 0 {
		x.State = fmt.Sprintf("%s is offline: it has no leader. Replicas: %s, in sync: %s.", name, IDs(p.Replicas), IDs(p.ISR))
	}
	missing := l.missing(x, topic, p)
	if len(p.ELR) > 0 {
		x.add("eligible leader replicas, which are outside the ISR but had every committed record when they left it: " + IDs(p.ELR))
	}
	l.minISR(x, topic, p)
	l.reassignment(x, topic, p)
	if !p.HasLeader() {
		l.leaderless(x, topic, index, p)
	}
	if p.LeaderRecoveryState != 0 && p.Leader < 0 {
		x.add("its last leader was elected uncleanly, and may lack committed records")
	} else if p.LeaderRecoveryState != 0 {
		x.add(fmt.Sprintf("its leader was elected uncleanly: broker %d may lack committed records", p.Leader))
	}
	if p.Leader >= 0 && p.Leader != p.Replicas[0] && len(x.Reasons) == 0 {
		x.add(fmt.Sprintf("its preferred leader is broker %d", p.Replicas[0]), PreferredCure)
	}
	if len(x.Reasons) == 0 {
		x.State += allIsWell
		x.AllWell = true
		return x
	}
	l.causes(x, t.ID, index, p, missing)
	return x
}

// absent explains a partition that is not there.
func (l *Ledger) absent(x *Explanation, topic string, t *image.Topic, name string) {
	if t != nil {
		x.State = fmt.Sprintf("%s does not exist: topic %s has partitions 0 to %d.", name, topic, len(t.Partitions)-1)
		return
	}
	x.State = fmt.Sprintf("%s does not exist: there is no topic %s.", name, topic)
	ids := map[uuid.UUID]bool{} // that the topic has had
	if old := l.Start.Topics.ByName(topic); old != nil {
		ids[old.ID] = true
	}
	for _, e := range l.Entries {
		switch r := e.Record.(type) {
		case *metadata.TopicRecord:
			if r.Name == topic {
				ids[r.TopicId] = true
				x.Ledger = append(x.Ledger, e)
			}
		case *metadata.RemoveTopicRecord:
			if ids[r.TopicId] {
				x.Ledger = append(x.Ledger, e)
			}
		}
	}
}

// missing says why replicas are not in the ISR, and returns them. Those that are being added are told of elsewhere.
func (l *Ledger) missing(x *Explanation, topic string, p *image.Partition) (missing []int32) {
	for _, id := range p.Replicas {
		fault := FaultOf(l.End, p, id)
		if fault == NoFault || slices.Contains(p.AddingReplicas, id) {
			continue
		}
		missing = append(missing, id)
		switch c := l.condition(id); {
		case fault == DirectoryLost:
			x.add(fmt.Sprintf("broker %d has lost the log directory of its replica", id), DiskCure(id), NewDiskCure)
		case fault == BrokerDown:
			x.add(fmt.Sprintf("broker %d %s%s: %s", id, c.state, sinceText(c.since), c.reason), c.start(id))
		case fault == Leaderless: // see leaderless
		case l.sharedAddress(p.Leader) != "":
			x.add(fmt.Sprintf("broker %d is running, but may not reach its leader: %s", id, l.sharedAddress(p.Leader)), AddressCure)
		default:
			x.add(fmt.Sprintf("broker %d is running, but is not in sync: it is catching up, or broker %d found it slower than replica.lag.time.max.ms allows", id, p.Leader),
				BehindCure(l.End, id, topic))
		}
	}
	return missing
}

func sinceText(e *Entry) string {
	if e == nil {
		return ""
	}
	return fmt.Sprintf(" since %s (offset %d)", e.Time.Format("15:04:05"), e.Offset)
}

// leaderless says who could lead, and replaces the cures of the single replicas. It asks for all stopped brokers, because
// a replica that had every committed record may have lost the end of its log since.
func (l *Ledger) leaderless(x *Explanation, topic string, index int32, p *image.Partition) {
	x.RefusesWrites = true
	x.Cures = nil
	candidates := slices.Concat(p.ISR, p.ELR)
	var down []int32
	for _, id := range p.Replicas {
		switch fault := FaultOf(l.End, p, id); {
		case fault == BrokerDown:
			down = append(down, id)
		case fault == DirectoryLost:
			x.Cures = append(x.Cures, DiskCure(id))
		case slices.Contains(candidates, id):
			x.add(fmt.Sprintf("broker %d is running and may lead, but no controller has elected it: a controller failover interrupted its fencing or unfencing", id),
				Cure{Step: ElectPreferred, Text: fmt.Sprintf("ottla leader-election --election-type preferred --topic %s --partition %d", topic, index)})
		default:
			x.add(fmt.Sprintf("broker %d is running, but is not known to hold every committed record", id))
		}
	}
	if len(candidates) == 0 {
		x.add("no replica is known to hold every committed record" + l.whyNoCandidate(topic, p))
	}
	if down != nil {
		x.Cures = append(x.Cures, Cure{Step: Start, Brokers: down,
			Text: fmt.Sprintf("start every stopped replica (broker %s), so that the controller can elect the most complete log; "+
				"if one is running, its log says why its heartbeats fail", IDs(down))})
	}
	if x.Cures == nil {
		x.Cures = []Cure{{Step: Wait, Text: "wait a few seconds: all replicas run, so Ottla's controller compares their logs and elects one. Kafka's does not"}}
	}
	const loss = "every record that the elected replica lacks, also acknowledged ones"
	unclean := fmt.Sprintf("ottla leader-election --election-type unclean --topic %s --partition %d", topic, index)
	x.Cures = append(x.Cures, Cure{Step: ElectUncleanly, Loss: loss, Text: "only if that fails, run " + unclean})
}

// whyNoCandidate returns the end of a sentence about a partition whose ISR and ELR are empty, or "".
func (l *Ledger) whyNoCandidate(topic string, p *image.Partition) string {
	if len(p.LastKnownELR) > 0 {
		return fmt.Sprintf(": broker %s did, but it restarted after an unclean shutdown and may have lost the end of its log", IDs(p.LastKnownELR))
	}
	for _, e := range slices.Backward(l.Entries) { // only a ClearElrRecord leaves all three lists empty
		if r, ok := e.Record.(*metadata.ClearElrRecord); ok && (r.TopicName == "" || r.TopicName == topic) {
			return sinceText(&e) + ", when a change of min.insync.replicas cleared the eligible leader replicas"
		}
	}
	return ""
}

// minISR says what a small ISR keeps from happening.
func (l *Ledger) minISR(x *Explanation, topic string, p *image.Partition) {
	const setting = "min.insync.replicas"
	need, _ := strconv.Atoi(cmp.Or(l.End.Configs.Get(image.ResourceTopic, topic)[setting], l.End.Configs.Get(image.ResourceBroker, "")[setting], "1"))
	own, onKafka := MinISR{}, MinISR{CountingAdded: p.Replicas}
	if l.MinISR != nil { // a server.properties may say more than the log
		own = *l.MinISR
		need = cmp.Or(own.Of(topic), need)
	}
	counts := fmt.Sprintf("replicas in sync: %d, min.insync.replicas: %d. ", len(p.ISR), need)
	switch {
	case own.RefusesWrites(p, need):
		x.RefusesWrites = true
		x.add(counts + "Producers with acks=all are refused, and nothing new is committed")
	case l.MinISR == nil && onKafka.RefusesWrites(p, need):
		x.add(counts + "Ottla takes writes while it adds replicas; a leader that runs Kafka does not")
	}
}

// reassignment says what a reassignment waits for.
func (l *Ledger) reassignment(x *Explanation, topic string, p *image.Partition) {
	if len(p.AddingReplicas)+len(p.RemovingReplicas) == 0 {
		return
	}
	target := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(p.RemovingReplicas, id) })
	x.add(fmt.Sprintf("it is being reassigned to %s (adding %s, removing %s)", IDs(target), IDs(p.AddingReplicas), IDs(p.RemovingReplicas)))
	for _, id := range target {
		if slices.Contains(p.ISR, id) || !slices.Contains(p.AddingReplicas, id) {
			continue
		}
		waits := fmt.Sprintf("the reassignment waits for broker %d, which ", id)
		switch c, fault := l.condition(id), FaultOf(l.End, p, id); {
		case fault == DirectoryLost:
			x.add(waits+"has lost the log directory of its replica", DiskCure(id), NewDiskCure)
		case fault == BrokerDown:
			c.cure = cmp.Or(c.cure, "wait") + "; or cancel the reassignment"
			x.add(fmt.Sprintf("%s%s%s: %s", waits, c.state, sinceText(c.since), c.reason), c.start(id))
		case fault == Leaderless:
			x.add(fmt.Sprintf("the reassignment waits for a leader, from which broker %d can copy the partition", id))
		case l.sharedAddress(p.Leader) != "":
			x.add(waits+"may not reach its leader: "+l.sharedAddress(p.Leader), AddressCure)
		default:
			x.add(waits+"is copying the partition", Cure{Step: Wait, Text: "wait; a throttle on " + topic + " or on its brokers may be slowing the copy"})
		}
	}
}

// causes picks the records that led to the state: those since the partition was whole, and those that fenced who is missing.
func (l *Ledger) causes(x *Explanation, topic uuid.UUID, index int32, p *image.Partition, missing []int32) {
	var found []Entry
	// For entries below the snapshot, its values stand in for the fields that no entry has set yet.
	now := l.Start.Topics.ByID(topic).Partition(index)
	exact := now // it follows only the entries above the snapshot
	x.Older = !isWhole(now)
	for _, e := range l.Entries {
		switch r := e.Record.(type) {
		case *metadata.PartitionRecord:
			if r.TopicId == topic && r.PartitionId == index {
				now, _ = registration.New(r) // an error concerns only its directories
				if e.Offset > l.Start.Provenance.Offset {
					exact = now
				}
				found = []Entry{e}
				x.Older = false
			}
		case *metadata.PartitionChangeRecord:
			if r.TopicId != topic || r.PartitionId != index {
				continue
			}
			if isWhole(now) {
				found, x.Older = nil, false
			}
			now, _ = cmp.Or(now, p).Merge(r)
			if exact != nil && e.Offset > l.Start.Provenance.Offset {
				e.Before = exact
				exact, _ = exact.Merge(r)
			}
			found = append(found, e)
		}
	}
	for _, id := range slices.Concat(missing, p.AddingReplicas) {
		if c := l.condition(id); c.since != nil && c.reason != "" {
			found = append(found, *c.since)
		}
	}
	slices.SortFunc(found, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	x.Ledger = slices.CompactFunc(found, func(a, b Entry) bool { return a.Offset == b.Offset })
}

// isWhole reports whether nothing is wrong with a partition, which is nil before its creation.
func isWhole(p *image.Partition) bool {
	return p == nil || (p.HasLeader() && len(p.ISR) == len(p.Replicas) && !p.IsReassigning())
}

// ParsePartition reads a name such as orders-0.
func ParsePartition(name string) (topic string, index int32, ok bool) {
	at := strings.LastIndexByte(name, '-')
	if at <= 0 {
		return "", 0, false
	}
	n, err := strconv.ParseInt(name[at+1:], 10, 32)
	return name[:at], int32(n), err == nil && n >= 0
}
