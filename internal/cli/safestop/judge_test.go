package safestop

import (
	"errors"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
)

func ids(digits string) (list []int32) {
	for _, d := range digits {
		list = append(list, d-'0')
	}
	return list
}

func TestPartitionWithoutBroker1(t *testing.T) {
	for _, c := range []struct {
		replicas, inSync, adding, removing string
		minISR                             int
		want                               string
	}{
		{"123", "123", "", "", 2, ""},
		{"123", "23", "", "", 2, ""},
		{"123", "12", "", "", 1, ""},
		{"123", "12", "", "", 2, "1 would be in sync; waiting for broker 3"},
		{"123", "2", "", "", 2, "1 would be in sync; waiting for broker 3"},
		{"123", "1", "", "", 1, "0 would be in sync; waiting for broker 2,3"},
		{"123", "", "", "", 1, "no leader"},
		{"123", "123", "", "", 3, "needs all 3 replicas"},
		{"12", "12", "", "", 5, "needs all 2 replicas"},
		{"1", "1", "", "", 2, "the only replica"},
		{"1243", "123", "4", "3", 2, ""},
		{"2341", "123", "4", "1", 2, ""},
		{"21", "1", "2", "1", 1, "waiting for broker 2"},
		{"12", "2", "1", "2", 1, ""},
		{"1423", "123", "4", "23", 2, "once the running reassignment completes"},
	} {
		p := partition{
			hasLeader: c.inSync != "", replicas: ids(c.replicas), inSync: ids(c.inSync),
			adding: ids(c.adding), removing: ids(c.removing), minISR: c.minISR,
		}
		if got := p.problemWithout(1); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestQuorumWithoutANode(t *testing.T) {
	// A voter is l (the leader), f (it fetches and is caught up), b (behind) or d (dead).
	for _, c := range []struct {
		voters string
		node   int32
		want   string
	}{
		{"lff", 1, ""},
		{"lff", 2, ""},
		{"lfd", 3, ""},
		{"lfd", 9, ""},
		{"l", 9, ""},
		{"lfffd", 1, ""},
		{"lfd", 1, "needs 2 of its 3 voters, and would have 1: voter 3 does not fetch"},
		{"lfb", 2, "voter 3 is 70 records behind"},
		{"ldd", 9, "voter 2 does not fetch from the leader; voter 3"},
		{"lffd", 2, "needs 3 of its 4 voters"},
		{"l", 1, "three or more voters"},
		{"lf", 2, "three or more voters"},
	} {
		var samples []*quorumState
		for n := range int64(3) {
			sample := new(quorumState)
			sample.LeaderID, sample.HighWatermark = 1, 100+5*n
			for i, kind := range c.voters {
				r := replicaState{ReplicaID: int32(i + 1), LogEndOffset: 100, LastFetchTimestamp: n}
				switch kind {
				case 'b':
					r.LogEndOffset = 40
				case 'd':
					r.LastFetchTimestamp = min(n, 1) // the leader completes its last fetch
				}
				sample.CurrentVoters = append(sample.CurrentVoters, r)
			}
			samples = append(samples, sample)
		}
		if got := quorumProblem(compareVoters(samples), c.node); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestVerdictText(t *testing.T) {
	o := &observation{voters: []voter{{id: 9}}, silent: map[int32]error{1: errors.New("timeout"), 2: errors.New("refused")}}
	add := func(topic string, count int32, replica int32) {
		for i := range count {
			o.partitions = append(o.partitions, partition{
				TopicPartition: storage.TopicPartition{Topic: topic, Partition: i}, replicas: []int32{replica},
			})
		}
	}
	add("a", 12, 1)
	add("other", 1, 3)
	add("scratch", 1, 1)
	var got strings.Builder
	judge(o, 1, func(topic string) bool { return topic == "scratch" }).print(&got, 1)
	const want = `Node 1 is not safe to stop:
  a-0, a-1, a-2, a-3, a-4, a-5, a-6, a-7, a-8, a-9 and 2 more: broker 1 has the only replica; raise the replication factor, or use --ignore-topic.
  Broker 1 is not fenced, but does not list its logs (timeout).
Note: broker 2 does not list its logs (refused), so its replicas do not count.
Note: these ignored partitions need the node: scratch-0.
Note: these partitions of other brokers have no leader: other-0.
`
	if got.String() != want {
		t.Errorf("got\n%s", &got)
	}
}

func TestVotersThatShareAnAddressBlock(t *testing.T) {
	for third, want := range map[string]string{"localhost:9093": "voters 1,3 have the same address localhost:9093", "localhost:9095": ""} {
		o := &observation{
			voters:         []voter{{id: 1}, {id: 2}, {id: 3}},
			voterAddresses: map[int32]string{1: "localhost:9093", 2: "localhost:9094", 3: third},
		}
		v := judge(o, 2, func(string) bool { return false })
		if v.isSafe() != (want == "") || !strings.Contains(strings.Join(v.blockers, " "), want) {
			t.Errorf("with voter 3 at %s: %q", third, v.blockers)
		}
	}
}
