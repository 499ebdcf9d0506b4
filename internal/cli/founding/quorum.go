package founding

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
)

const (
	// startPatience is how long controllers that were started together may take to open their ports.
	startPatience = 3 * time.Second
	// joinPatience covers an election, and the joining of five voters one after the other.
	joinPatience = 30 * time.Second

	describeVersion = 2
)

// AwaitVoters waits until the quorum has all controllers of a started node's settings, and returns a line for the user.
// It does not wait for a controller that is not running, and names it instead.
func AwaitVoters(cfg *config.Node) (string, error) {
	dirs, err := format.Inspect(real.New(real.Options{}).FS(), cfg)
	if err != nil {
		return "", err
	}
	var addresses []string
	for _, server := range cfg.QuorumBootstrapServer {
		addresses = append(addresses, server.String())
	}
	a, err := newAsker(cfg, dirs.ClusterID, addresses)
	if err != nil {
		return "", err
	}
	defer a.close()
	isOwn := func(v protocol.DescribeQuorumResponseReplicaState) bool {
		return v.ReplicaDirectoryId == dirs.MetadataID()
	}
	for began := time.Now(); time.Since(began) < joinPatience; time.Sleep(askInterval) {
		all := a.ask()
		if len(all.missing()) > 0 && time.Since(began) >= startPatience {
			return describeSilence(cfg, all), nil
		}
		voters := a.voters()
		hasJoined := !cfg.HasRole(config.RoleController) || slices.ContainsFunc(voters, isOwn)
		if len(all.missing()) == 0 && len(voters) >= len(addresses) && hasJoined {
			// The addresses may lack a controller that was added later.
			return fmt.Sprintf("The quorum is complete: %d of %[1]d controllers vote.", len(voters)), nil
		}
	}
	return fmt.Sprintf("All controllers answer, but after %v they have no complete quorum; ottla health says why.", joinPatience), nil
}

// describeSilence leaves out the node itself if it waits for others, because it then opens no port.
func describeSilence(cfg *config.Node, all answers) string {
	if _, isFirst, _ := format.OtherControllers(cfg); isFirst && len(all[1:].missing()) > 0 {
		all = all[1:]
	}
	return "No answer yet from " + strings.Join(all.missing(), ".\nNo answer yet from ") + "."
}

// voters returns those of the leader; none if no controller leads.
func (a *asker) voters() []protocol.DescribeQuorumResponseReplicaState {
	request := protocol.NewDescribeQuorumRequest()
	request.Topics = []protocol.DescribeQuorumRequestTopicData{{TopicName: raft.Topic, Partitions: make([]protocol.DescribeQuorumRequestPartitionData, 1)}}
	for _, r := range a.sendToAll(request, describeVersion) {
		described, _ := r.response.(*protocol.DescribeQuorumResponse)
		if r.err == nil && len(described.Topics) == 1 && len(described.Topics[0].Partitions) == 1 && described.Topics[0].Partitions[0].ErrorCode == 0 {
			return described.Topics[0].Partitions[0].CurrentVoters
		}
	}
	return nil
}
