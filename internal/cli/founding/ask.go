package founding

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	askTimeout   = 5 * time.Second
	fetchVersion = 17
)

var errOtherCluster = errors.New("it belongs to a cluster with another id")

// answer is what one controller has said. Its epoch is 0 until it has heard of an election.
type answer struct {
	address string
	epoch   int32
	err     error
}

// answers are those of all other controllers, from one round.
type answers []answer

// witness returns the address of a controller that knows the cluster, or "".
func (all answers) witness() string {
	for _, a := range all {
		if a.err == nil && a.epoch > 0 {
			return a.address
		}
	}
	return ""
}

// missing returns the controllers without an answer, each with the reason.
func (all answers) missing() (list []string) {
	for _, a := range all {
		if a.err != nil {
			list = append(list, fmt.Sprintf("%s (%v)", a.address, a.err))
		}
	}
	return list
}

// allowFounding reports whether every other controller has said that it knows no cluster.
func (all answers) allowFounding() bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(a answer) bool { return a.err != nil || a.epoch != 0 })
}

// asker asks the other controllers with the node's own credentials.
type asker struct {
	clusterID string
	addresses []string
	clients   []*rpc.Client
	security  *security.Endpoints
}

func newAsker(cfg *config.Node, clusterID string, addresses []string) (*asker, error) {
	quiet := slog.New(slog.DiscardHandler) // the answers have the errors
	endpoints, err := security.Open(cfg, nil, quiet)
	if err != nil {
		return nil, err
	}
	a := &asker{clusterID: clusterID, addresses: addresses, security: endpoints}
	world := real.New(real.Options{Logger: quiet})
	dialer := rpc.Dialer{Security: endpoints.All()[cfg.ControllerListeners[0]]}
	for _, address := range addresses {
		a.clients = append(a.clients, dialer.NewClient(world, rpc.Peer{ClientID: "ottla", Address: rpc.At(address)}))
	}
	return a, nil
}

func (a *asker) close() {
	for _, c := range a.clients {
		c.Close()
	}
	a.security.Close()
}

// ask sends each controller a Fetch of epoch 0. Every controller refuses that, Kafka's too, and names its own epoch.
func (a *asker) ask() (all answers) {
	for i, r := range a.sendToAll(a.request(), fetchVersion) {
		one := answer{address: a.addresses[i], err: r.err}
		if r.err == nil {
			one.epoch, one.err = epochIn(r.response.(*protocol.FetchResponse))
		}
		all = append(all, one)
	}
	return all
}

type reply struct {
	response protocol.Response
	err      error
}

// sendToAll returns the replies in the order of the addresses.
func (a *asker) sendToAll(request protocol.Request, version int16) []reply {
	replies := make([]reply, len(a.clients))
	var pending sync.WaitGroup
	for i, c := range a.clients {
		pending.Add(1)
		c.Send(request, version, askTimeout, func(response protocol.Response, err error) {
			replies[i] = reply{response, err}
			pending.Done()
		})
	}
	pending.Wait()
	return replies
}

func (a *asker) request() *protocol.FetchRequest {
	partition := protocol.NewFetchRequestFetchPartition()
	partition.CurrentLeaderEpoch, partition.LastFetchedEpoch = 0, 0
	topic := protocol.NewFetchRequestFetchTopic()
	topic.Topic, topic.TopicId = raft.Topic, uuid.Metadata
	topic.Partitions = append(topic.Partitions, partition)
	request := protocol.NewFetchRequest()
	request.ClusterId = &a.clusterID
	request.Topics = append(request.Topics, topic)
	return request
}

// epochIn takes only the quorum's own refusals for an answer. A broker's, or an authorizer's, says nothing of the epoch.
func epochIn(response *protocol.FetchResponse) (int32, error) {
	if response.ErrorCode == kerr.InconsistentClusterId.Code {
		return 0, errOtherCluster
	}
	if err := kerr.FromCode(response.ErrorCode); err != nil {
		return 0, err
	}
	if len(response.Responses) != 1 || len(response.Responses[0].Partitions) != 1 {
		return 0, errors.New("its response lacks the metadata log")
	}
	p := response.Responses[0].Partitions[0]
	switch epoch := p.CurrentLeader.LeaderEpoch; {
	case p.ErrorCode == kerr.FencedLeaderEpoch.Code && epoch > 0, p.ErrorCode == kerr.NotLeaderOrFollower.Code && epoch == 0:
		return epoch, nil
	}
	return 0, fmt.Errorf("it responds with %s, and names no quorum epoch; check that this is a controller listener", kerr.Name(p.ErrorCode))
}
