package monitor

import (
	"time"

	"github.com/ottla-io/ottla/internal/replica"
)

// traffic reports client traffic by topic and, as Kafka does, the broker's total without a label.
func (c *collector) traffic(e *exposition) {
	var first []*replica.Partition // of each topic
	c.n.Replicas().Each(func(p *replica.Partition) {
		if len(first) == 0 || first[len(first)-1].Topic != p.Topic {
			first = append(first, p)
		}
	})
	type partition = *replica.PartitionTraffic
	report := func(name, help string, total interface{ Load() int64 }, of func(partition) int64) {
		sample := e.family(counter, "kafka_server_brokertopicmetrics_"+name, help, "topic")
		if total != nil {
			sample(float64(total.Load()))
		}
		for _, p := range first {
			sample(float64(p.Traffic().Sum(of)), p.Topic)
		}
	}
	all := &c.n.Replicas().Traffic
	report("messagesin_total", "Records produced to this broker.", &all.MessagesIn, func(t partition) int64 { return t.MessagesIn.Load() })
	report("bytesin_total", "Bytes produced to this broker.", &all.BytesIn, func(t partition) int64 { return t.BytesIn.Load() })
	report("bytesout_total", "Bytes that consumers fetched from this broker.", &all.BytesOut, func(t partition) int64 { return t.BytesOut.Load() })
	report("failedproducerequests_total", "Appends to a partition that failed.", &all.FailedProduceRequests, func(t partition) int64 { return t.FailedProduceRequests.Load() })
	report("failedfetchrequests_total", "Fetches of a partition that failed.", &all.FailedFetchRequests, func(t partition) int64 { return t.FailedFetchRequests.Load() })
	report("totalproducerequests_total", "Appends to a partition, reported only by topic.", nil, func(t partition) int64 { return t.ProduceRequests.Load() })
	report("totalfetchrequests_total", "Fetches of a partition, reported only by topic, without the idle ones of a fetch session.", nil, func(t partition) int64 { return t.FetchRequests.Load() })
}

// replicas reports each replica. As in Kafka, the ISR gauges are 0 on a follower.
func (c *collector) replicas(e *exposition) {
	const prefix = "kafka_cluster_partition_"
	count := e.partitionGauge(prefix+"replicascount", "Replicas of a partition; 0 on a follower.")
	inSync := e.partitionGauge(prefix+"insyncreplicascount", "Size of the ISR; 0 on a follower.")
	under := e.partitionGauge(prefix+"underreplicated", "1 on the leader if the ISR lacks a replica.")
	underMin := e.partitionGauge(prefix+"underminisr", "1 on the leader if the ISR is smaller than min.insync.replicas.")
	atMin := e.partitionGauge(prefix+"atminisr", "1 on the leader if the ISR has exactly min.insync.replicas members.")
	unstable := e.partitionGauge(prefix+"laststableoffsetlag", "Offsets between the last stable offset and the high watermark.")
	var s replica.Status
	var maxLag, ownLag, late int64
	lateBeforeMs := c.n.Env().Now().Add(-lateMargin).UnixMilli() - int64(c.n.Config().Int("transaction.max.timeout.ms"))
	now := c.n.Env().Monotonic()
	c.n.Replicas().Each(func(p *replica.Partition) {
		p.Describe(&s, now)
		labels, leads := labelsOf(p.Topic, p.Index), flag(s.Leads)
		count(leads*int64(len(s.Replicas)), labels)
		inSync(leads*int64(len(s.ISR)), labels)
		under(leads*flag(len(s.ISR) < len(s.Replicas)-len(s.Adding)), labels)
		underMin(leads*flag(len(s.ISR) < s.MinISR), labels)
		atMin(leads*flag(len(s.ISR) == s.MinISR), labels)
		unstable(max(s.HighWatermark-s.LastStable, 0), labels)
		switch {
		case s.Offline:
		case !s.Leads:
			ownLag = max(ownLag, p.FollowerLag())
		case s.LastStable < s.HighWatermark:
			late += flag(hasLateTransaction(p, lateBeforeMs))
		}
		for _, f := range s.Followers {
			if f.LogEnd >= 0 {
				maxLag = max(maxLag, s.LogEnd-f.LogEnd)
			}
		}
	})
	e.gauge("ottla_follower_max_lag", "Offsets by which the slowest follower of a partition led here is behind.", float64(maxLag))
	e.family(gauge, "kafka_server_replicafetchermanager_maxlag",
		"Offsets by which this broker's slowest replica was behind its leader's high watermark at the last fetch.", "clientId")(float64(ownLag), "Replica")
	e.gauge("kafka_server_replicamanager_partitionswithlatetransactionscount",
		"Partitions led here whose oldest open transaction has not written for transaction.max.timeout.ms and 5 minutes.", float64(late))
	e.gauge("ottla_purgatory_requests", "Produce, Fetch and DeleteRecords requests that wait.", float64(c.n.Replicas().Waiting()))
}

// lateMargin is the time that a coordinator gets to abort a transaction after its timeout (KIP-664).
const lateMargin = 5 * time.Minute

func hasLateTransaction(p *replica.Partition, lateBeforeMs int64) bool {
	log := p.Log()
	if log == nil {
		return false
	}
	open := log.OpenTransactions()
	return len(open) > 0 && open[0].LastTimestamp > 0 && open[0].LastTimestamp < lateBeforeMs
}
