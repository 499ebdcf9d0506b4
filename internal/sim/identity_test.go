package sim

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
)

func TestATopicInAnotherCaseTakesNoDirectoryOver(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 1, Combined: true, Settings: []string{"log.dirs=" + firstDir}})
	m, upper := r.broker(1), strings.ToUpper(workloadTopic)
	m.machine.Disk().IgnoreCase()
	id, end := r.logOf(m).TopicID(), r.logOf(m).EndOffset()
	check := func(when string) {
		t.Helper()
		r.RunFor(time.Second)
		r.must(r.firstFault())
		r.expect(r.logOf(m) != nil && r.logOf(m).TopicID() == id && r.logOf(m).EndOffset() == end, "%s, the records are gone", when)
		r.expect(m.node.Logs().Log(replica.TopicPartition{Topic: upper}) == nil, "%s, two logs share a directory", when)
	}
	r.must(r.createTopic(upper, 2, 1))
	r.must(r.createTopic("__CLUSTER_METADATA", 1, 1))
	check("after the creation")
	r.expect(m.node.Logs().Log(replica.TopicPartition{Topic: upper, Partition: 1}) != nil, "a partition with a free name has no log")
	r.whileDown(m, func() {})
	check("after a restart")
	resp, err := r.request(m, &protocol.DeleteTopicsRequest{TopicNames: []string{upper, "__CLUSTER_METADATA"}, TimeoutMs: 3000}, 5)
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
		m, upper := r.broker(1), replica.TopicPartition{Topic: strings.ToUpper(workloadTopic)}
		if ignoresCase {
			m.machine.Disk().IgnoreCase()
		}
		r.must(r.createTopic(upper.Topic, 1, 1))
		r.await("the log", func() bool { return m.node.Logs().PathOf(upper, false) == secondDir })
		var err error
		m.machine.Do("move", func() { err = m.node.Replicas().MoveTo(upper, firstDir) })
		r.RunFor(2 * time.Second)
		namesBoth := err != nil && strings.Contains(err.Error(), upper.String()+" beside "+workloadTopic+"-0")
		hasMoved := m.node.Logs().PathOf(upper, false) == firstDir
		r.expect(namesBoth == ignoresCase && hasMoved != ignoresCase, "ignoring case %t: moved %t, %v", ignoresCase, hasMoved, err)
		r.expect(len(m.node.Logs().DirectoryIDs()) == 2, "a directory has failed")
	}
}

func TestANameIsTakenByAMoveInProgress(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 1})
	m, upper := r.broker(1), replica.TopicPartition{Topic: strings.ToUpper(workloadTopic)}
	m.machine.Disk().IgnoreCase()
	m.machine.Do("begin a move", func() {
		_, err := m.node.Logs().OpenFuture(r.logOf(m).TopicPartition(), secondDir, m.node.Image().Configs.Topic(m.cfg, workloadTopic))
		r.must(err)
		m.node.Logs().Prefer(upper, secondDir)
	})
	r.must(r.createTopic(upper.Topic, 1, 1))
	r.RunFor(time.Second)
	r.expect(m.node.Logs().Log(upper) == nil, "a new log has the name that the move needs")
}

func TestBrokersWithOneAddressAreReported(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 3, Settings: []string{"replica.lag.time.max.ms=2000"}})
	want := "brokers 1,2 advertise the same address PLAINTEXT://b1:9092"
	isReported := func(id int32) bool {
		return slices.ContainsFunc(r.broker(id).node.Conditions().All(), func(c condition.Condition) bool {
			return c.Kind == condition.SharedAddress && c.Detail == want
		})
	}
	r.must(r.Shutdown(r.broker(2)))
	r.must(r.configure(r.broker(2), "advertised.listeners=PLAINTEXT://b1:9092"))
	r.start(r.broker(2))
	r.expect(isReported(1) && isReported(2) && !isReported(3), "the condition is on the wrong brokers")

	r.must(r.createTopic("new", 3, 3))
	r.RunFor(5 * time.Second)
	l := explain.NewLedger(true)
	l.End = r.newestImage()
	index := slices.IndexFunc(l.End.Topics.ByName("new").Partitions, func(p *image.Partition) bool { return p.Leader == 2 })
	for _, text := range []string{l.Broker(2).String(), l.Partition("new", int32(index)).String()} {
		r.expect(strings.Contains(text, want) && !strings.Contains(text, "wait"), "the explanation is:\n%s", text)
	}

	r.Kill(r.broker(2))
	r.await("the end of the condition", func() bool { return !isReported(1) })
}
