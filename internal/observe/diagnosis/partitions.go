package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// internalTopics names, for each internal topic, the clients that stop when the topic takes no writes.
var internalTopics = map[string]string{
	"__consumer_offsets": "groups", "__transaction_state": "transactional producers", "__share_group_state": "share groups",
	"__remote_log_metadata": "tiered partitions", "__share_dead_letters": "the dead letters of share groups",
}

func explainPartition(p Partition) []string { return []string{"explain", "partition", p.String()} }

func (o *Observation) partitionFindings() (all []Finding) {
	if o.Census == nil {
		return nil
	}
	causes := maps.Clone(o.Census.causes)
	for b := range o.Image.Cluster.Brokers() {
		if b.Fenced {
			entry(causes, cause{brokerDown, b.ID})
		}
	}
	worstFirst := func(a, b cause) int {
		return cmp.Or(cmp.Compare(causes[b].Offline, causes[a].Offline), cmp.Compare(a.kind, b.kind), cmp.Compare(a.broker, b.broker))
	}
	for _, why := range slices.SortedFunc(maps.Keys(causes), worstFirst) {
		all = append(all, o.findingOf(why, causes[why]))
	}
	return append(all, o.singleReplicas()...)
}

func (o *Observation) findingOf(why cause, t *tally) Finding {
	f := Finding{Severity: Degraded, Kind: why.kind, Affected: o.affectedOf(t), selectors: []selector{o.withCause(why)}}
	if why.broker != NoNode {
		f.Node = &why.broker
		f.Next = []string{"explain", "broker", fmt.Sprint(why.broker)}
	}
	if len(f.Affected.Examples) > 0 {
		f.Next = explainPartition(f.Affected.Examples[0])
	}
	o.describe(&f, why)
	for _, topic := range slices.Sorted(maps.Keys(t.stoppedInternal)) {
		if !o.hides(topic) {
			f.Evidence = append(f.Evidence, fmt.Sprintf("some %s cannot work, because partitions of %s take no writes", internalTopics[topic], topic))
		}
	}
	if t.UnderMinISR > 0 {
		f.Evidence = append(f.Evidence, "below min.insync.replicas, producers with acks=all get NOT_ENOUGH_REPLICAS; "+
			"a topic tolerates a failure only with more replicas than that setting")
	}
	if t.Offline+t.UnderMinISR > 0 && f.Severity == Degraded {
		f.Severity = Outage
	}
	return f
}

func (o *Observation) describe(f *Finding, why cause) {
	listMoves := []string{"reassign-partitions", "--list"}
	switch why.kind {
	case brokerDown:
		o.describeDown(f, why.broker)
	case directoryOffline:
		f.Title = fmt.Sprintf("Broker %d has an offline log directory", why.broker)
		f.Remedies = []string{explain.DiskCure(why.broker).String(), explain.NewDiskCure.String()}
		f.Next = describeLogDirs(why.broker)
	case replicaBehind:
		o.describeBehind(f, why.broker)
	case reassignmentStuck:
		f.Title = fmt.Sprintf("Reassignments wait for broker %d, which is down", why.broker)
		f.Remedies = []string{"bring the broker back, or cancel the reassignments"}
		f.Next = listMoves
	case noLeader:
		f.Title = "Partitions have no leader, although their brokers run"
		f.Remedies = []string{"see in a partition's explanation which election can bring it back"}
	case reassignmentRuns:
		f.Severity = Note
		f.Title = "Reassignments are in progress"
		o.describeMoves(f)
		f.Next = listMoves
	default:
		f.Severity = Note
		f.Title = "The preferred replica does not lead"
		f.Remedies = []string{explain.PreferredCure.String()}
	}
}

func (o *Observation) describeMoves(f *Finding) {
	damaged := o.damagedOnlyCopies()
	if at := slices.IndexFunc(o.Census.Reassigning, func(p Partition) bool { return slices.Contains(damaged, p) }); at >= 0 {
		f.Evidence = []string{fmt.Sprintf("the move of %s cannot finish, because its only replica is damaged; a higher throttle does not help", o.Census.Reassigning[at])}
		return
	}
	if topic := o.throttledTopic(f.Affected); topic != "" {
		f.Evidence = []string{throttleEvidence(topic)}
		f.Remedies = []string{"if a move is too slow, repeat its command with a higher --throttle; ottla reassign-partitions --execute also needs --additional"}
	}
}

func (o *Observation) describeDown(f *Finding, broker int32) {
	ledger := &explain.Ledger{End: o.Image}
	if o.History != nil {
		ledger = o.History()
	}
	state, reason, cure := ledger.Condition(broker)
	f.Title = fmt.Sprintf("Broker %d %s", broker, state)
	for _, n := range o.Nodes {
		isNamed := n.ID == broker && !n.IsController
		switch {
		case isNamed && n.Failure != nil && n.Address != "":
			f.Evidence = append(f.Evidence, fmt.Sprintf("its address %s %s", n.Address, n.Failure))
		case n.IsController:
		case n.Self() != nil && n.Self().NodeID == broker, isNamed && n.Report != nil && n.Address == "": // the console has no addresses
			reason = "it runs and responds" + labelled(" at ", n.Address) + ", but the active controller has not unfenced it"
			cure = "check its network to the controllers; its log says why its heartbeats fail; " +
				"if none fails, set its broker.heartbeat.interval.ms well below the controllers' broker.session.timeout.ms"
		}
	}
	if reason != "" {
		f.Evidence = slices.Concat([]string{reason}, f.Evidence, o.failedConnections(broker))
	}
	if cure != "" {
		f.Remedies = []string{cure}
	}
	if slices.Contains(o.Emptied, broker) {
		f.Severity = Risk
		f.Evidence = append(f.Evidence, "it has no replicas, so no partition depends on it")
	}
	if o.Census.Brokers[broker] == nil {
		f.Remedies = append(f.Remedies, fmt.Sprintf("if it was emptied and retired, run ottla cluster unregister --id %d", broker))
	}
}

func (o *Observation) describeBehind(f *Finding, broker int32) {
	f.Title = fmt.Sprintf("Broker %d is not fenced, but is out of sync", broker)
	f.Evidence = o.failedConnections(broker)
	topic := o.throttledTopic(f.Affected)
	f.Remedies = []string{explain.BehindCure(o.Image, broker, topic).String()}
	if topic != "" {
		f.Evidence = append(f.Evidence, throttleEvidence(topic))
	}
	if o.HasUnknownMoves && f.Affected.UnderMinISR == 0 {
		f.Severity = Unknown
		f.Evidence = append(f.Evidence, "the reassignments could not be listed, so these may be replicas that are being added")
	}
}

// throttledTopic returns the first affected topic that has a replication throttle, or "".
func (o *Observation) throttledTopic(a Affected) string {
	for _, p := range a.Examples {
		if explain.IsThrottled(o.Image, p.Topic) {
			return p.Topic
		}
	}
	return ""
}

func throttleEvidence(topic string) string {
	return fmt.Sprintf("topic %s has a replication throttle; ottla configs --describe --entity-type brokers shows the rates", topic)
}

// singleReplicas covers the topics with replication factor 1. It reports nothing in a cluster of one broker, which cannot have
// more replicas. It also leaves out a topic whose only replica is damaged, because no replica can be added to that topic.
func (o *Observation) singleReplicas() (all []Finding) {
	brokers := len(slices.Collect(o.Image.Cluster.Brokers()))
	if brokers < 2 {
		return nil
	}
	remedies := []string{fmt.Sprintf("while all brokers run, add replicas with ottla rebalance --topic NAME --replication-factor %d --execute", min(brokers, 3))}
	var topics []string
	damaged := o.damagedOnlyCopies()
	for _, topic := range slices.DeleteFunc(slices.Clone(o.Census.unreplicated), o.hides) {
		if slices.ContainsFunc(damaged, func(p Partition) bool { return p.Topic == topic }) {
			continue
		}
		if internalTopics[topic] == "" {
			topics = append(topics, topic)
			continue
		}
		all = append(all, Finding{
			Severity: Risk, Kind: singleCoordinator, Title: "The internal topic " + topic + " has replication factor 1",
			Evidence: []string{"some " + internalTopics[topic] + " stop whenever one of its brokers stops"}, Remedies: remedies,
			Next: []string{"topics", "--describe", "--topic", topic},
		})
	}
	if len(topics) == 0 {
		return all
	}
	names := plural.List(topics, MaxEvidence)
	return append(all, Finding{
		Severity: Risk, Kind: singleReplica, Title: "Topics with one replica go offline when a broker stops: " + names, Remedies: remedies,
		Next: []string{"topics", "--describe", "--topic", topics[0]},
	})
}
