package beside

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Quorum is the controllers 101, 102 and so on, and broker 1, through which topics are made.
type Quorum struct {
	Cluster
	Broker  *Node
	Timeout time.Duration // of each question
}

// NewQuorum writes the settings of a quorum, on fresh folders. The last address is the broker's, the others are the controllers'.
// kinds are those of the nodes in the same order.
func NewQuorum(dir string, kinds []*Kind, addrs []string, settings ...string) (*Quorum, error) {
	q := &Quorum{Cluster: Cluster{Dir: dir, Settings: settings}, Timeout: 500 * time.Millisecond}
	last := len(addrs) - 1
	var members []Member
	for i, addr := range addrs[:last] {
		members = append(members, Member{ID: int32(101 + i), Controller: addr, Kind: kinds[i]})
	}
	if err := q.Add(append(members, Member{ID: 1, Broker: addrs[last], Kind: kinds[last]})...); err != nil {
		return nil, err
	}
	q.Broker = q.Brokers[0]
	return q, nil
}

// Start starts all nodes and waits until a topic can be made.
func (q *Quorum) Start() error {
	if err := q.Cluster.Start(); err != nil {
		return err
	}
	_, err := q.NextTopic("first", 3*time.Minute)
	return err
}

// Leader asks the controllers who leads in which epoch. Of several that believe they lead the one of the last epoch does; nil: none does.
func (q *Quorum) Leader() (leader *Node, epoch int32) {
	for _, n := range q.Controllers {
		if !n.Running() {
			continue
		}
		if d, err := n.DescribeQuorum(q.Timeout); err == nil && d.LeaderEpoch > epoch {
			leader, epoch = n, d.LeaderEpoch
		}
	}
	return leader, epoch
}

// Whole waits until every controller follows one leader and has all that was committed when this began. It returns that leader and its epoch.
func (q *Quorum) Whole(within time.Duration) (leader *Node, epoch int32, err error) {
	begin, committed := time.Now(), int64(-1)
	for time.Since(begin) < within {
		if leader, epoch = q.Leader(); leader != nil {
			if d, err := leader.DescribeQuorum(q.Timeout); err == nil {
				if committed < 0 {
					committed = d.HighWatermark
				}
				behind := slices.ContainsFunc(d.CurrentVoters, func(v protocol.DescribeQuorumResponseReplicaState) bool {
					return v.ReplicaId != leader.ID && (v.LogEndOffset < committed || v.LastFetchTimestamp < begin.UnixMilli())
				})
				if !behind && len(d.CurrentVoters) == len(q.Controllers) {
					return leader, epoch, nil
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil, 0, fmt.Errorf("for %s not all controllers followed one leader", within)
}

// DescribeQuorum is what a controller that leads says of the quorum.
func (n *Node) DescribeQuorum(within time.Duration) (*protocol.DescribeQuorumResponsePartitionData, error) {
	c, err := Dial(n.controllerAddr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	req := protocol.NewDescribeQuorumRequest()
	req.Topics = []protocol.DescribeQuorumRequestTopicData{{TopicName: "__cluster_metadata", Partitions: []protocol.DescribeQuorumRequestPartitionData{{}}}}
	resp, err := Ask[*protocol.DescribeQuorumResponse](c, 2, req, within)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 || resp.Topics[0].Partitions[0].LeaderId != n.ID {
		return nil, fmt.Errorf("controller %d does not lead", n.ID)
	}
	return &resp.Topics[0].Partitions[0], nil
}

// NextTopic makes a topic, name-0, or if that fails name-1 and so on, and returns the time until one is acknowledged.
func (q *Quorum) NextTopic(name string, within time.Duration) (time.Duration, error) {
	begin := time.Now()
	for i := 0; ; i++ {
		_, err := q.CreateTopic(fmt.Sprintf("%s-%d", name, i))
		took := time.Since(begin)
		if err == nil {
			return took, nil
		}
		if took > within {
			return 0, fmt.Errorf("no topic could be made for %s: %w", within, err)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// CreateTopic makes a topic of one partition over a connection of its own, and returns its id.
func (q *Quorum) CreateTopic(name string) (id uuid.UUID, err error) {
	c, err := Dial(q.Broker.Addr)
	if err != nil {
		return id, err
	}
	defer c.Close()
	return c.CreateTopic(name, q.Timeout)
}

// CreateTopic makes a topic of one partition, and returns its id. Refused says that the answer was an error.
func (c *Conn) CreateTopic(name string, within time.Duration) (id uuid.UUID, err error) {
	req := protocol.NewCreateTopicsRequest()
	t := protocol.NewCreateTopicsRequestCreatableTopic()
	t.Name, t.NumPartitions, t.ReplicationFactor = name, 1, 1
	req.Topics, req.TimeoutMs = append(req.Topics, t), int32(within.Milliseconds())
	resp, err := Ask[*protocol.CreateTopicsResponse](c, 7, req, within)
	switch {
	case err != nil:
		return id, err
	case len(resp.Topics) != 1:
		return id, fmt.Errorf("%d topics in the answer", len(resp.Topics))
	case resp.Topics[0].ErrorCode != 0:
		return id, Refused(resp.Topics[0].ErrorCode)
	}
	return resp.Topics[0].TopicId, nil
}

// Refused is an error code in an answer.
type Refused int16

func (r Refused) Error() string { return fmt.Sprintf("refused with error %d", int16(r)) }
