package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/mirror"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file makes a node's report. A tool gets it with DescribeCluster, and another node with Status.

// Clients returns a node's whole table of refusals. Relay selects what a viewer may see.
var Clients = define("clients", func(i *Inspector, _ context.Context, _ struct{}) (*condition.Clients, error) {
	return i.n.Server().Clients(), nil
})

// volumes is a query, so that a statfs that hangs holds only that query's slots.
var volumes = define("volumes", func(i *Inspector, _ context.Context, _ struct{}) ([]condition.Volume, error) {
	return i.n.Volumes(), nil
})

// keptMetadata is a query for the same reason.
var keptMetadata = define("kept-metadata", func(i *Inspector, _ context.Context, _ struct{}) ([]condition.Kept, error) {
	return i.n.KeptMetadata()
})

// report describes this node, apart from its clients, whatever a reader may see.
func (i *Inspector) report(ctx context.Context) condition.Report {
	n := i.n
	r := condition.NewReport(n.Conditions().All())
	r.Time, r.Setbacks = n.Env().Now(), n.Conditions().Setbacks()
	r.Identity, r.Certificates = n.Identity(), n.Certificates()
	r.Unwritable = n.Unwritable()
	if n.Broker() != nil {
		r.Alike = n.Config().Alike()
	}
	kept := n.Logs().Kept()
	if !n.DiskStalled() {
		ctx, cancel := context.WithTimeout(ctx, Timeout/5)
		defer cancel()
		r.Volumes, _ = volumes.local(ctx, i, struct{}{}) // a survey says that they are missing
		ofMetadata, _ := keptMetadata.local(ctx, i, struct{}{})
		kept = append(kept, ofMetadata...)
	}
	r.SetKept(kept)
	return r
}

// serveReport implements server.Reporter.
func (i *Inspector) serveReport(request *rpc.Context, query condition.Query, done func(condition.Report)) {
	viewer := Viewer{request.Principal, request.RemoteAddr}
	go func() { done(i.answer(context.Background(), viewer, query)) }()
}

func (i *Inspector) answer(ctx context.Context, viewer Viewer, query condition.Query) condition.Report {
	access := i.Context(viewer)
	isAboutGroups := query.Groups || query.Group != ""
	switch {
	case isAboutGroups && i.n.Broker() == nil:
		return condition.Report{}
	case query.Group != "" && query.Letters != nil:
		return i.letterReport(ctx, lettersOf{viewer, query.Group, *query.Letters})
	case isAboutGroups:
		return condition.Report{Groups: i.surveyGroups(ctx, ProgressOf{Viewer: viewer, ID: query.Group, Silent: query.Silent})}
	case query.Controllers != nil:
		return condition.Report{Controllers: i.askVoters(ctx, access, query.Controllers)}
	}
	report := i.visibleReport(access, i.report(ctx), i.n.Server().Clients())
	if query.Layout && i.n.Broker() != nil {
		report.Layout = i.n.Layout()
	}
	return *report
}

// askVoters gets the reports of some voters for a tool, which a firewall or another login often keeps from the controllers.
// It asks for a voter's clients only after its status, so that a silent voter costs one timeout and not two.
func (i *Inspector) askVoters(ctx context.Context, access *rpc.Context, wanted []int32) (all []condition.Relayed) {
	voters := slices.DeleteFunc(i.n.Quorum().Voters().IDs(), func(id int32) bool { return !slices.Contains(wanted, id) })
	for _, status := range Status.AskAll(ctx, i, voters, nil) {
		var clients *condition.Clients
		if status.Err == nil {
			clients, _ = Clients.Ask(ctx, i, status.Node, struct{}{}) // a survey says that they are missing
		}
		all = append(all, i.Relay(access, status, clients))
	}
	return all
}

// Relay selects what a viewer with Describe on the cluster may see of a node's status and clients. clients may be nil.
func (i *Inspector) Relay(access *rpc.Context, status Reply[NodeStatus], clients *condition.Clients) condition.Relayed {
	r := condition.Relayed{NodeID: status.Node, Address: i.n.Quorum().ControllerAddress(status.Node)}
	switch err := status.Err; {
	case IsSilence(err):
		r.Silence = err.Error()
	case errors.Is(err, ErrUnsupported):
	case err != nil:
		r.Obstacle = err.Error()
	default:
		r.Report = i.visibleReport(access, status.Value.Conditions, clients)
		if q := status.Value.Quorum; q.State == "Leader" {
			r.Quorum = i.quorumOf(status.Node, q.Epoch, q.Replicas)
		}
	}
	return r
}

// visibleReport leaves out the topics that a reader may not describe. It changes nothing that its arguments share with others.
func (i *Inspector) visibleReport(access *rpc.Context, r condition.Report, clients *condition.Clients) *condition.Report {
	isHidden := func(topic string) bool { return topic != "" && !access.May(acl.Describe, acl.ResourceTopic, topic) }
	r.Conditions = slices.DeleteFunc(slices.Clone(r.Conditions), func(c condition.Condition) bool {
		return isHidden(c.Topic) || (c.Group != "" && !access.May(acl.Describe, acl.ResourceGroup, c.Group))
	})
	for k, c := range r.Conditions {
		if c.Kind.IsOfMirror() && c.Topic == "" && !mirror.MayReadProblems(access, i.n.Image()) {
			r.Conditions[k].Detail = mirror.HiddenProblems
		}
	}
	r.Kept = slices.DeleteFunc(slices.Clone(r.Kept), func(k condition.Kept) bool { return isHidden(k.Topic) })
	r.Unwritable = maps.Clone(r.Unwritable)
	maps.DeleteFunc(r.Unwritable, func(topic string, _ []int32) bool { return isHidden(topic) })
	r.Clients = visibleClients(access, clients)
	r.Alike = visibleSettings(access, r.Alike)
	return &r
}

// visibleSettings needs the right of DescribeConfigs. That API hides the super users, so they go only to a principal
// with Alter on the cluster.
func visibleSettings(access *rpc.Context, all map[string]string) map[string]string {
	if !access.MayCluster(acl.DescribeConfigs) {
		return nil
	}
	visible := maps.Clone(all)
	if !access.MayCluster(acl.Alter) {
		delete(visible, config.SuperUsersKey)
	}
	return visible
}

// visibleClients gives the whole table of refusals only to a principal with Alter on the cluster, which can grant any right.
func visibleClients(access *rpc.Context, all *condition.Clients) *condition.Clients {
	if all == nil || access.MayCluster(acl.Alter) {
		return all
	}
	mayDescribe := func(resourceType int8) func(string) bool {
		return func(name string) bool { return access.May(acl.Describe, resourceType, name) }
	}
	return all.Describable(mayDescribe(acl.ResourceTopic), mayDescribe(acl.ResourceGroup), mayDescribe(acl.ResourceTransactionalID))
}

// quorumOf takes the replicas with the voters first. An observer can have the id of a voter, as after a new disk.
func (i *Inspector) quorumOf(leader, epoch int32, replicas []protocol.DescribeQuorumResponseReplicaState) *condition.Quorum {
	q := &condition.Quorum{Leader: leader, Epoch: epoch}
	voters := i.n.Quorum().Voters().IDs()
	for _, r := range replicas {
		replica := condition.QuorumReplica{ID: r.ReplicaId, LogEnd: r.LogEndOffset, FetchedMs: r.LastFetchTimestamp, CaughtUpMs: r.LastCaughtUpTimestamp}
		if at := slices.Index(voters, r.ReplicaId); at >= 0 {
			voters = slices.Delete(voters, at, at+1)
			q.Voters = append(q.Voters, replica)
		} else {
			q.Observers = append(q.Observers, replica)
		}
	}
	return q
}

// DescribeQuorum asks a leader that has no Status, such as Kafka's. It returns nil if that node gives no description.
func (i *Inspector) DescribeQuorum(ctx context.Context, leader int32) *condition.Quorum {
	const version = 1 // the first with the times of the fetches
	req := &protocol.DescribeQuorumRequest{Topics: []protocol.DescribeQuorumRequestTopicData{{
		TopicName: raft.Topic, Partitions: []protocol.DescribeQuorumRequestPartitionData{{}},
	}}}
	resp, _ := i.send(ctx, leader, req, version)
	described, _ := resp.(*protocol.DescribeQuorumResponse)
	if described == nil || len(described.Topics) != 1 || len(described.Topics[0].Partitions) != 1 {
		return nil
	}
	p := described.Topics[0].Partitions[0]
	if kerr.FromCode(p.ErrorCode) != nil {
		return nil
	}
	return i.quorumOf(p.LeaderId, p.LeaderEpoch, slices.Concat(p.CurrentVoters, p.Observers))
}
