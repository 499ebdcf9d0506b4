package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestMirrorOperatorSeeds takes the steps of a migration in any order: rehearsals, waves, smoke tests, deleted topics,
// rewound groups, lost ACLs and a source below its min ISR. Whenever a promotion is done, its topics and their groups
// must be complete. The operator removes one cause of a refusal after the other, and the last promotion must succeed.
func TestMirrorOperatorSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := newOperator(t, seed)
			steps := []func(*movingTopic){
				o.work, o.work, o.work, o.rewind, o.rewind, o.smokeTest, o.smokeTest, o.rehearse, o.moveWave, o.recreate, o.hideGroup, o.breakISR, o.restartDestination,
			}
			for range 2 + o.Workload.IntN(10) {
				if topic := o.topics[o.Workload.IntN(len(o.topics))]; !topic.hasMoved {
					step := o.Workload.IntN(len(steps))
					t.Logf("%v: step %d for topic %s", o.Now(), step, topic.name)
					steps[step](topic)
				}
				o.RunFor(o.Workload.Between(0, 7*time.Second))
			}
			o.finish()
		})
	}
}

// movingTopic is what the operator knows of a topic with one partition.
type movingTopic struct {
	name string
	// positions has the next offset that each group must process.
	positions map[string]int64
	// hasMoved is set once its clients use the destination, and isLeftOver while the destination has an outdated, writable topic.
	hasMoved, isLeftOver bool
}

type operator struct {
	*mirrorRun
	topics []*movingTopic
	hidden string  // the group on which the mirror's user has lost Describe
	down   *Member // a broker of the source
}

var movingGroups = []string{"billing", "search"}

// openAuthorizer lets the clients do all that no ACL mentions.
var openAuthorizer = []string{withAuthorizer[0], "allow.everyone.if.no.acl.found=true"}

func newOperator(t *testing.T, seed int) *operator {
	o := &operator{mirrorRun: newMirrorRun(t, uint64(seed), Layout{Controllers: 1, Brokers: 3, Settings: openAuthorizer},
		OneNode("group.initial.rebalance.delay.ms=0"))}
	o.Must(o.Src.CreateTopic("__consumer_offsets", 3, 3))
	o.hideGroups()
	for _, name := range []string{"a", "b", "c"} {
		topic := &movingTopic{name: name}
		o.topics = append(o.topics, topic)
		o.createAtSource(topic)
	}
	o.Must(o.create(o.spec(".*")))
	o.RunFor(15 * time.Second)
	return o
}

// hideGroups makes the source list only the groups that the mirror's user may describe.
func (r *mirrorRun) hideGroups() {
	r.grant(r.Src, "ALLOW User:* ALL CLUSTER kafka-cluster", "DENY User:* DESCRIBE CLUSTER kafka-cluster")
}

// join gives a group a member that reads nothing, until its session ends.
func (r *mirrorRun) join(c *Cluster, group string, session time.Duration) {
	r.T.Helper()
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = group, int32(session.Milliseconds()), 1000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	r.Await(func() error {
		m, err := GroupCoordinator(c, group)
		if err != nil {
			return err
		}
		resp, err := c.Request(m, join, 3)
		if err != nil {
			return err
		}
		joined := resp.(*protocol.JoinGroupResponse)
		if joined.ErrorCode == kerr.None {
			_, err = c.Request(m, &protocol.SyncGroupRequest{GroupId: group, GenerationId: joined.GenerationId, MemberId: joined.MemberId}, 2)
		}
		return errors.Join(err, kerr.FromCode(joined.ErrorCode))
	})
}

// produceUncommitted writes a record with acks=1.
func (r *mirrorRun) produceUncommitted(topic string) {
	r.T.Helper()
	batch, _ := r.BatchOf("late=1").Build()
	req := ProduceTo(topic, batch)
	req.Acks = 1
	r.Await(func() error {
		leader, _, err := LeaderReplica(r.Src, topic, 0)
		if err != nil {
			return err
		}
		resp, err := r.Src.Request(leader, req, 9)
		if err != nil {
			return err
		}
		return kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode)
	})
}

func (o *operator) createAtSource(t *movingTopic) {
	o.Must(o.Src.CreateTopic(t.name, 1, 3, "min.insync.replicas=3"))
	t.positions = map[string]int64{}
	o.work(t)
}

func (o *operator) anyGroup() string { return movingGroups[o.Workload.IntN(len(movingGroups))] }

// seek commits a position at the source. The group's own user keeps its permissions.
func (o *operator) seek(t *movingTopic, group string, offset int64) {
	o.Commit(o.Src, group, t.name, offset, 0)
	t.positions[group] = offset
}

// work runs the topic's clients at the source.
func (o *operator) work(t *movingTopic) {
	if o.down != nil {
		o.produceUncommitted(t.name)
		return
	}
	o.Produce(o.Src, t.name, "a=1", "b=1", "c=1", "d=1")
	_, _, end, err := committedRecords(o.Src, t.name, 0)
	o.Must(err)
	for _, group := range movingGroups {
		o.seek(t, group, t.positions[group]+1+int64(o.Workload.IntN(int(end-t.positions[group]))))
	}
}

func (o *operator) rewind(t *movingTopic) {
	group := o.anyGroup()
	o.seek(t, group, t.positions[group]/2)
}

// smokeTest starts a consumer with a real group id at the destination.
func (o *operator) smokeTest(*movingTopic) {
	o.join(o.Dst, o.anyGroup(), o.Workload.Between(6*time.Second, 40*time.Second))
}

// tryToPromote repeats attempts for some seconds, and checks the topics if one is done. No name means the whole mirror.
func (o *operator) tryToPromote(names ...string) (err error) {
	for range 4 {
		if _, err = o.attempt(mirrorapi.Promotion{Topics: names}); err == nil {
			break
		}
		o.RunFor(time.Second)
	}
	for _, t := range o.topics {
		if err == nil && !t.hasMoved && (len(names) == 0 || slices.Contains(names, t.name)) {
			o.checkComplete(t)
		}
	}
	return err
}

func (o *operator) checkComplete(t *movingTopic) {
	o.Expect(KnownImage(o.Dst).Topics.ByName(t.name) != nil, "topic %s is missing after a promotion", t.name)
	o.Must(o.sameRecords(t.name))
	theirs, ours := replicaLogs(o.Src, t.name, 0), replicaLogs(o.Dst, t.name, 0)[0]
	for _, log := range theirs {
		o.Expect(log.EndOffset() <= ours.EndOffset(), "topic %s lacks %d acknowledged records", t.name, log.EndOffset()-ours.EndOffset())
	}
	for _, group := range movingGroups {
		got := o.Committed(group, t.name).CommittedOffset
		o.Expect(got == t.positions[group], "group %s continues at offset %d of %s, and must at %d", group, got, t.name, t.positions[group])
	}
}

// rehearse promotes a topic whose clients stay at the source. The operator may forget to delete it.
func (o *operator) rehearse(t *movingTopic) {
	if o.tryToPromote(t.name) != nil {
		return
	}
	if t.isLeftOver = true; o.Workload.Chance(0.6) {
		o.Produce(o.Dst, t.name, "test=1")
		o.deleteLeftOver(t)
	}
}

func (o *operator) deleteLeftOver(t *movingTopic) {
	if t.isLeftOver && KnownImage(o.Dst).Topics.ByName(t.name) != nil {
		o.DeleteTopic(o.Dst, t.name)
	}
	t.isLeftOver = false
}

// moveWave promotes a topic, and starts its consumers at the destination. Their groups go on reading other topics at the source.
func (o *operator) moveWave(t *movingTopic) {
	if o.tryToPromote(t.name) != nil {
		return
	}
	t.hasMoved, t.isLeftOver = true, false
	o.Produce(o.Dst, t.name, "new=1")
	o.join(o.Dst, o.anyGroup(), 40*time.Second)
}

// recreate replaces a topic at the source. The operator keeps the old one with a failover.
func (o *operator) recreate(t *movingTopic) {
	if o.down != nil || KnownImage(o.Dst).Topics.ByName(t.name) == nil {
		return
	}
	o.DeleteTopic(o.Src, t.name)
	o.RunFor(time.Second)
	o.createAtSource(t)
	o.promote(mirrorapi.Promotion{Force: true, Topics: []string{t.name}})
	t.isLeftOver = true
}

func denyDescribe(group string) []string {
	return []string{"ALLOW User:* READ GROUP " + group, "DENY User:* DESCRIBE GROUP " + group}
}

func (o *operator) hideGroup(t *movingTopic) {
	if o.hidden == "" {
		o.hidden = o.anyGroup()
		o.grant(o.Src, denyDescribe(o.hidden)...)
		o.work(t)
	}
}

func (o *operator) breakISR(t *movingTopic) {
	if o.down == nil {
		o.down = o.Src.Broker(3)
		o.Must(o.Src.Shutdown(o.down))
		o.RunFor(time.Second)
		o.work(t)
	}
}

// restartDestination makes the coordinator forget which offsets it has copied.
func (o *operator) restartDestination(*movingTopic) { o.Restart(o.Dst, o.Dst.Broker(1)) }

func (o *operator) finish() {
	remedies := []func(){
		func() { o.RunFor(45 * time.Second) }, // the members at the destination leave
		func() {
			if o.hidden != "" {
				o.revoke(o.Src, denyDescribe(o.hidden)...)
			}
		},
		func() {
			if o.down != nil {
				o.Src.Restart(o.down)
				o.Expect(o.RunUntil(time.Minute, func() bool { return o.Src.AllRunning() && o.Src.AllInSync() }), "the source does not heal")
			}
		},
		func() {
			for _, t := range o.topics {
				o.deleteLeftOver(t)
			}
		},
	}
	for len(remedies) > 0 {
		if o.tryToPromote() == nil {
			return
		}
		i := o.Workload.IntN(len(remedies))
		remedies[i]()
		remedies = slices.Delete(remedies, i, i+1)
	}
	o.RunFor(15 * time.Second)
	if o.tryToPromote() == nil {
		return
	}
	// A coordinator that has restarted cannot tell a copy from the commit of a member, so only the operator moves it back.
	for _, t := range o.topics {
		for _, group := range movingGroups {
			if !t.hasMoved && o.Committed(group, t.name).CommittedOffset > t.positions[group] {
				o.Commit(o.Dst, group, t.name, t.positions[group], -1)
			}
		}
	}
	o.Must(o.tryToPromote())
}
