package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// States that last for moments, or that no simulated machine comes to. Most others are in sim/testdata/explain.
func TestRareStates(t *testing.T) {
	topic, online, gone := uuid.UUID{1}, uuid.UUID{2}, uuid.UUID{3}
	broker := func(id int32, fenced bool) *metadata.RegisterBrokerRecord {
		return &metadata.RegisterBrokerRecord{BrokerId: id, BrokerEpoch: 5, Fenced: fenced, LogDirs: []uuid.UUID{online}}
	}
	partition := func(change func(r *metadata.PartitionRecord)) *metadata.PartitionRecord {
		r := metadata.NewPartitionRecord()
		r.PartitionId, r.TopicId, r.Replicas, r.Isr, r.Leader, r.Directories = 0, topic, []int32{1, 2}, []int32{1}, 1, []uuid.UUID{online, online}
		change(r)
		return r
	}
	for name, c := range map[string]struct {
		records []metadata.Record
		want    []string
	}{
		"nobody is known to have everything": {
			[]metadata.Record{broker(1, true), broker(2, false), partition(func(r *metadata.PartitionRecord) { r.Isr, r.Leader, r.LastKnownElr = nil, -1, []int32{1} })},
			[]string{"is offline", "broker 1 did, but it restarted after an unclean shutdown", "broker 1 is fenced since", "it has registered but was never unfenced",
				"broker 2 is running, but is not known to hold", "unclean --topic orders --partition 0; this loses"},
		},
		"a change of min.insync.replicas has cleared the ELR": {
			[]metadata.Record{broker(1, false), broker(2, true), partition(func(r *metadata.PartitionRecord) { r.Isr, r.Leader, r.EligibleLeaderReplicas = nil, -1, []int32{1} }),
				&metadata.ClearElrRecord{}},
			[]string{"(offset 4), when a change of min.insync.replicas cleared", "What would heal it:\n  - start every stopped replica (broker 2)"},
		},
		"offline after an unclean election": {
			[]metadata.Record{broker(1, true), broker(2, true), partition(func(r *metadata.PartitionRecord) { r.Leader, r.LeaderRecoveryState = -1, 1 })},
			[]string{"its last leader was elected uncleanly, and may lack committed records"},
		},
		"a lost disk": {
			[]metadata.Record{broker(1, false), broker(2, false), partition(func(r *metadata.PartitionRecord) { r.Directories[1] = gone })},
			[]string{"broker 2 has lost the log directory of its replica", "--ignore-formatted, and restart the broker; this loses"},
		},
		"the only complete replica is on a failed disk": {
			[]metadata.Record{broker(1, false), broker(2, false), partition(func(r *metadata.PartitionRecord) { r.Leader, r.Directories[0] = -1, gone })},
			[]string{"broker 1 has lost the log directory", "What would heal it:\n  - the log of broker 1 has the I/O error; repair the disk and restart the broker\n  - only if that fails"},
		},
		"an interrupted fencing": {
			[]metadata.Record{broker(1, false), broker(2, false), partition(func(r *metadata.PartitionRecord) { r.Isr, r.Leader, r.EligibleLeaderReplicas = nil, -1, []int32{1} })},
			[]string{"broker 1 is running and may lead", "What would heal it:\n  - ottla leader-election"},
		},
		"the last member of the ISR is fenced": {
			[]metadata.Record{broker(1, true), partition(func(r *metadata.PartitionRecord) { r.Leader, r.Replicas, r.Directories = -1, r.Isr, r.Directories[:1] })},
			[]string{"broker 1 is fenced since", "start every stopped replica (broker 1)"},
		},
		"a slow follower": {
			[]metadata.Record{broker(1, false), broker(2, false), partition(func(*metadata.PartitionRecord) {})},
			[]string{"broker 2 is running, but is not in sync", "orders-0 was created: replicas 1,2, ISR 1, leader 1"},
		},
		"a new leader": {
			[]metadata.Record{broker(1, true), broker(2, false), partition(func(r *metadata.PartitionRecord) { r.Isr, r.LeaderEpoch = r.Replicas, 0 }), &metadata.PartitionChangeRecord{
				TopicId: topic, Leader: 2, Isr: []int32{2}, LeaderRecoveryState: -1,
			}},
			[]string{"orders-0: leader 1 → 2, ISR 1,2 → 2, leader epoch 1"},
		},
		"an unregistered broker": {
			[]metadata.Record{broker(1, false), broker(2, true), partition(func(*metadata.PartitionRecord) {}), &metadata.UnregisterBrokerRecord{BrokerId: 2, BrokerEpoch: 5}},
			[]string{"broker 2 is not registered since 00:00:04 (offset 4): it was unregistered"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := NewLedger(true)
			d := image.NewDelta(image.Empty)
			for i, r := range append([]metadata.Record{&metadata.TopicRecord{Name: "orders", TopicId: topic}}, c.records...) {
				if err := d.Replay(r); err != nil {
					t.Fatal(err)
				}
				l.Entries = append(l.Entries, Entry{Offset: int64(i), Time: time.Unix(int64(i), 0).UTC(), Record: r})
			}
			l.End = d.Apply(image.Provenance{Offset: int64(len(c.records))})
			got := l.Partition("orders", 0).String()
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("it does not say %q:\n%s", want, got)
				}
			}
		})
	}
}

func TestOttlasOwnStateIsNoSetting(t *testing.T) {
	for want, r := range map[string]metadata.ConfigRecord{
		"ottla rebalance updated its journal":                          {ResourceType: image.ResourceClientMetrics, ResourceName: "ottla-rebalance", Name: "metrics", Value: new("v1.a.1.eJw")},
		"the controller updated its list of moves and emptied brokers": {ResourceType: image.ResourceBroker, ResourceName: "-1", Name: "ottla.balancer.ledger"},
		"mirror dr was deleted":                                        {ResourceType: image.ResourceBroker, ResourceName: "-2", Name: "ottla.mirror.definition.dr"},
		"the mirroring of topic orders has a new state":                {ResourceType: image.ResourceBroker, ResourceName: "-2", Name: "ottla.mirror.topic.orders", Value: new("{}")},
		"broker 2: log.retention.ms = 5":                               {ResourceType: image.ResourceBroker, ResourceName: "2", Name: "log.retention.ms", Value: new("5")},
	} {
		if got := RecordText(&r, "", nil); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
