package diagnosis

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestAMirrorIsOneFindingOnAllBrokers(t *testing.T) {
	o := withPartition(t, false, []int32{1}, nil)
	for id := range int32(3) {
		failing := condition.Condition{Kind: condition.MirrorFailing, Detail: "mirror old: the source is down"}
		o.Nodes = append(o.Nodes, Node{ID: id + 1, Report: &condition.Report{Conditions: []condition.Condition{failing}}})
	}
	o.Nodes[0].Report.Conditions = append(o.Nodes[0].Report.Conditions, condition.Condition{Kind: condition.MirrorStopped, Subject: condition.Subject{Topic: "orders"}})
	expectText(t, o, `^\[\]\ndegraded A mirror cannot copy [^[]*\[since \S+ mirror old: the source is down\].*\ndegraded A mirror partition has stopped.*\nrisk .*\n$`)
	if all, _ := o.Diagnose(); !all[0].IsAbout(3) || all[1].IsAbout(3) || all[1].Affected.Partitions != 1 {
		t.Errorf("the findings are %+v", all)
	}
}

// With one replica, no ISR change ever ends that state.
func TestALeaderThatWasElectedUncleanlyIsNoFinding(t *testing.T) {
	recovering := &metadata.PartitionRecord{TopicId: uuid.UUID{1, 1}, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1, LeaderRecoveryState: registration.Recovering}
	expectText(t, withPartition(t, false, []int32{1}, nil, recovering), `^\[\]\nrisk Topics with one replica.*\n$`)
}

func TestOnlyItsLeaderMakesAPartitionUnwritable(t *testing.T) {
	o := withPartition(t, false, []int32{1}, nil)
	for broker, want := range map[int32]int{1: 1, 2: 0} {
		if got := TakeCensus(o.Image, o.Census.minISR, UnwritableByLeader{broker: {"orders": {0}}}).Unwritable; got != want {
			t.Errorf("by the report of broker %d, %d partitions are unwritable", broker, got)
		}
	}
}

func TestCertificates(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, c := range []struct {
		store string
		left  time.Duration
		want  string
	}{
		{"keystore", renewWithin, `^\[\]\n$`},
		{"keystore", 10 * time.Minute, `^\[a certificate expires soon\]\nrisk .*keystore of listener APPS expires at 2027-01-15T08:10:00Z, in 10m\]`},
		{"keystore", 0, `^\[a certificate has expired\]\nfailing `},
		{"truststore", -time.Hour, `^\[\]\nnote Node 1 trusts .*expired at`},
	} {
		report := &condition.Report{Time: now, Certificates: []condition.Certificate{{Listener: "APPS", Store: c.store, Expires: now.Add(c.left)}}}
		expectText(t, &Observation{Nodes: []Node{{ID: 1, Report: report}}}, c.want)
	}
}

func TestAControllersDiskIsANoteWithoutAdviceForBrokers(t *testing.T) {
	controller := Node{
		ID: 101, IsController: true, Volumes: []condition.Volume{{Directory: "/meta", TotalBytes: 100e6, FreeBytes: 5e6}},
		Report: &condition.Report{Identity: &condition.Identity{NodeID: 101, MetadataOnlyDir: "/meta"}},
	}
	expectText(t, &Observation{Nodes: []Node{controller}}, `note Node 101 has a disk with less than 10% free \[the volume of /meta is 95% full.*\[add space, or free`)
}
