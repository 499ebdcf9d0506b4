package sim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

func TestATopicInAnotherCaseTakesNoDirectoryOver(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 1, Combined: true, Settings: []string{"log.dirs=" + FirstDir}})
	m, upper := r.Broker(1), strings.ToUpper(WorkloadTopic)
	m.Machine.Disk().IgnoreCase()
	id, end := r.logOf(m).TopicID(), r.logOf(m).EndOffset()
	check := func(when string) {
		t.Helper()
		r.RunFor(time.Second)
		r.must(r.FirstFault())
		r.expect(r.logOf(m) != nil && r.logOf(m).TopicID() == id && r.logOf(m).EndOffset() == end, "%s, the records are gone", when)
		r.expect(m.Node.Logs().Log(replica.TopicPartition{Topic: upper}) == nil, "%s, two logs share a directory", when)
	}
	r.must(r.CreateTopic(upper, 2, 1))
	r.must(r.CreateTopic("__CLUSTER_METADATA", 1, 1))
	check("after the creation")
	r.expect(m.Node.Logs().Log(replica.TopicPartition{Topic: upper, Partition: 1}) != nil, "a partition with a free name has no log")
	r.whileDown(m, func() {})
	check("after a restart")
	resp, err := r.Request(m, &protocol.DeleteTopicsRequest{TopicNames: []string{upper, "__CLUSTER_METADATA"}, TimeoutMs: 3000}, 5)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.DeleteTopicsResponse).Responses[0].ErrorCode))
	check("after the deletion")
	r.whileDown(m, func() {})
	check("after the deletion and a restart")
}

// The two topics fit into separate directories, until a move would bring them together.
func TestAMoveRespectsANameInAnotherCase(t *testing.T) {
	for _, ignoresCase := range []bool{true, false} {
		r := newElectionRun(t, Layout{Controllers: 1, Brokers: 1})
		m, upper := r.Broker(1), replica.TopicPartition{Topic: strings.ToUpper(WorkloadTopic)}
		if ignoresCase {
			m.Machine.Disk().IgnoreCase()
		}
		r.must(r.CreateTopic(upper.Topic, 1, 1))
		r.await("the log", func() bool { return m.Node.Logs().PathOf(upper, false) == SecondDir })
		var err error
		m.Machine.Do("move", func() { err = m.Node.Replicas().MoveTo(upper, FirstDir) })
		r.RunFor(2 * time.Second)
		namesBoth := err != nil && strings.Contains(err.Error(), upper.String()+" beside "+WorkloadTopic+"-0")
		hasMoved := m.Node.Logs().PathOf(upper, false) == FirstDir
		r.expect(namesBoth == ignoresCase && hasMoved != ignoresCase, "ignoring case %t: moved %t, %v", ignoresCase, hasMoved, err)
		r.expect(len(m.Node.Logs().DirectoryIDs()) == 2, "a directory has failed")
	}
}

func TestANameIsTakenByAMoveInProgress(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 1})
	m, upper := r.Broker(1), replica.TopicPartition{Topic: strings.ToUpper(WorkloadTopic)}
	m.Machine.Disk().IgnoreCase()
	m.Machine.Do("begin a move", func() {
		_, err := m.Node.Logs().OpenFuture(r.logOf(m).TopicPartition(), SecondDir, m.Node.Image().Configs.Topic(m.Config, WorkloadTopic))
		r.must(err)
		m.Node.Logs().Prefer(upper, SecondDir)
	})
	r.must(r.CreateTopic(upper.Topic, 1, 1))
	r.RunFor(time.Second)
	r.expect(m.Node.Logs().Log(upper) == nil, "a new log has the name that the move needs")
}

func TestBrokersWithOneAddressAreReported(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 3, Settings: []string{"replica.lag.time.max.ms=2000"}})
	want := "brokers 1,2 advertise the same address PLAINTEXT://b1:9092"
	isReported := func(id int32) bool {
		return slices.ContainsFunc(r.Broker(id).Node.Conditions().All(), func(c condition.Condition) bool {
			return c.Kind == condition.SharedAddress && c.Detail == want
		})
	}
	r.must(r.Shutdown(r.Broker(2)))
	r.must(r.Configure(r.Broker(2), "advertised.listeners=PLAINTEXT://b1:9092"))
	r.start(r.Broker(2))
	r.expect(isReported(1) && isReported(2) && !isReported(3), "the condition is on the wrong brokers")

	r.must(r.CreateTopic("new", 3, 3))
	r.RunFor(5 * time.Second)
	l := explain.NewLedger(true)
	l.End = r.NewestImage()
	index := slices.IndexFunc(l.End.Topics.ByName("new").Partitions, func(p *image.Partition) bool { return p.Leader == 2 })
	for _, text := range []string{l.Broker(2).String(), l.Partition("new", int32(index)).String()} {
		r.expect(strings.Contains(text, want) && !strings.Contains(text, "wait"), "the explanation is:\n%s", text)
	}

	r.Kill(r.Broker(2))
	r.await("the end of the condition", func() bool { return !isReported(1) })
}
