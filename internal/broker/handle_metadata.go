package broker

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Metadata handles API key 3, versions 0–13. It describes the topics of one image, and the
// brokers that have the listener on which the request arrived. If all of these are fenced, it lists
// them all the same, but names none as a leader or as the controller.
//
// Versions: v0 requests all topics with an empty list, and v1 with null; v1 also adds the
// controller id and racks. v4 adds the auto-creation flag, v5 offline replicas, v7 leader epochs,
// v8 authorized operations (KIP-430; the cluster's only up to v10), v10 topic ids (KIP-516), v12
// lookup by id, and v13 a top-level error.
//
// Errors:
//   - by topic: UNKNOWN_TOPIC_OR_PARTITION, also during auto-creation; INVALID_TOPIC_EXCEPTION;
//     UNKNOWN_TOPIC_ID
//   - by partition: LEADER_NOT_AVAILABLE; LISTENER_NOT_FOUND from v6 if the leader lacks the
//     listener; REPLICA_NOT_AVAILABLE in v0 if a replica lacks it
//   - for the request: INVALID_REQUEST for a null name or a topic id before v12, and
//     UNKNOWN_SERVER_ERROR for a topic with neither name nor id from v12
func (b *Broker) Metadata(ctx *rpc.Context, req *protocol.MetadataRequest, respond func(*protocol.MetadataResponse)) {
	resp := protocol.NewMetadataResponse()
	allTopics := req.Topics == nil || ctx.APIVersion == 0 && len(req.Topics) == 0
	if !allTopics && ctx.APIVersion < 12 {
		for _, t := range req.Topics {
			if t.Name == nil || !t.TopicId.IsZero() {
				respond(invalidMetadata(req, kerr.InvalidRequest))
				return
			}
		}
	}
	if slices.ContainsFunc(req.Topics, func(t protocol.MetadataRequestTopic) bool { return t.Name == nil && t.TopicId.IsZero() }) {
		respond(invalidMetadata(req, kerr.UnknownServerError)) // as in Kafka, which throws an exception here
		return
	}
	img := b.Image()
	nodes := routing.ListedNodes(img, ctx.Listener)
	if len(nodes) == 0 && img.Cluster.Broker(b.cfg.NodeID) == nil && ctx.CloseConn != nil {
		ctx.CloseConn("this broker is no longer registered, and knows no other broker to list in Metadata")
		respond(nil)
		return
	}
	v := &topicView{img: img, listener: ctx.Listener, version: ctx.APIVersion, listsFenced: len(nodes) > 0 && nodes[0].Fenced}
	switch {
	case allTopics:
		resp.Topics = make([]protocol.MetadataResponseTopic, 0, img.Topics.Len())
		for t := range img.Topics.All() {
			if ctx.May(acl.Describe, acl.ResourceTopic, t.Name) {
				resp.Topics = append(resp.Topics, v.topic(t))
			}
		}
	default:
		b.metadataTopics(ctx, req, v, resp)
	}
	if v.withoutListener != nil {
		b.mistakes.metadata.Note(ctx, fmt.Errorf("%w: broker %d does not advertise it", kerr.ListenerNotFound, v.withoutListener.ID), "listener", ctx.Listener)
	}
	if ctx.APIVersion >= 8 && req.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Name != nil && t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
				t.TopicAuthorizedOperations = ctx.AuthorizedOperations(acl.ResourceTopic, *t.Name)
			}
		}
	}
	if ctx.APIVersion >= 8 && ctx.APIVersion <= 10 && req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = ctx.AuthorizedOperations(acl.ResourceCluster, acl.ClusterName)
	}
	for _, n := range nodes {
		resp.Brokers = append(resp.Brokers,
			protocol.MetadataResponseBroker{NodeId: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack})
	}
	resp.ClusterId = &b.clusterID
	resp.ControllerId = b.randomUnfencedBroker(img)
	if ctx.Flow != nil && ctx.Flow.HasTurn() {
		respond(resp) // a client that reaches a new leader too early retries
		return
	}
	b.newLeaders.whenReady(len(resp.Topics), func(i int) *string { return resp.Topics[i].Name }, func() { respond(resp) })
}

// metadataTopics describes the requested topics: by id if the request has any id, or else by name.
func (b *Broker) metadataTopics(ctx *rpc.Context, req *protocol.MetadataRequest, v *topicView, resp *protocol.MetadataResponse) {
	if slices.ContainsFunc(req.Topics, func(t protocol.MetadataRequestTopic) bool { return !t.TopicId.IsZero() }) {
		seen := map[uuid.UUID]bool{uuid.Zero: true}
		for _, t := range req.Topics {
			if seen[t.TopicId] {
				continue
			}
			seen[t.TopicId] = true
			resp.Topics = append(resp.Topics, v.byID(ctx, t.TopicId))
		}
		return
	}
	autoCreate := b.cfg.Bool("auto.create.topics.enable") && (req.AllowAutoTopicCreation || ctx.APIVersion < 4)
	var missing []string
	seen := map[string]bool{}
	for _, t := range req.Topics {
		if t.Name == nil || seen[*t.Name] {
			continue
		}
		name := *t.Name
		seen[name] = true
		topic := v.img.Topics.ByName(name)
		if !ctx.Authorize(acl.Describe, acl.ResourceTopic, name) ||
			topic == nil && autoCreate && !ctx.MayCluster(acl.Create) && !ctx.Authorize(acl.Create, acl.ResourceTopic, name) {
			denied := protocol.NewMetadataResponseTopic()
			denied.Name, denied.ErrorCode = &name, kerr.TopicAuthorizationFailed.Code
			resp.Topics = append(resp.Topics, denied)
			continue
		}
		if topic != nil {
			resp.Topics = append(resp.Topics, v.topic(topic))
			continue
		}
		unknown := protocol.NewMetadataResponseTopic()
		unknown.Name, unknown.IsInternal = &name, topics.IsInternal(name)
		if topics.IsLegalName(name) {
			unknown.ErrorCode = kerr.UnknownTopicOrPartition.Code
			missing = append(missing, name)
		} else {
			unknown.ErrorCode = kerr.InvalidTopicException.Code
		}
		resp.Topics = append(resp.Topics, unknown)
	}
	if autoCreate && len(missing) > 0 {
		b.autoCreator.Create(ctx, missing...)
	}
}

// invalidMetadata fails the whole request.
func invalidMetadata(req *protocol.MetadataRequest, e *kerr.Error) *protocol.MetadataResponse {
	resp := protocol.NewMetadataResponse()
	resp.ErrorCode = e.Code
	for _, t := range req.Topics {
		r := protocol.NewMetadataResponseTopic()
		r.Name = cmp.Or(t.Name, new("")) // most versions cannot encode a null name
		r.TopicId, r.ErrorCode = t.TopicId, e.Code
		resp.Topics = append(resp.Topics, r)
	}
	return resp
}

// randomUnfencedBroker picks the "controller" that is reported to clients, or -1 if all brokers are
// fenced. Clients cannot reach the real controller, and any broker forwards requests to it.
func (b *Broker) randomUnfencedBroker(img *image.Image) int32 {
	var ids []int32
	for broker := range img.Cluster.Brokers() {
		if !broker.Fenced {
			ids = append(ids, broker.ID)
		}
	}
	if len(ids) == 0 {
		return -1
	}
	return ids[b.env.Rand().IntN(len(ids))]
}

// topicView describes the topics of an image for one listener and one version of Metadata.
type topicView struct {
	img      *image.Image
	listener string
	// withoutListener is a leader that was found to lack the listener.
	withoutListener *image.Broker
	version         int16
	listsFenced     bool // the response lists only fenced brokers
	// known spares a response with thousands of partitions most lookups. A broker's place follows from its id.
	known [32]brokerView
}

// brokerView is a broker as the clients of one listener see it.
type brokerView struct {
	registration *image.Broker // nil if it is not registered
	hasListener  bool
}

func (b brokerView) isReachable() bool { return b.hasListener && !b.registration.Fenced }

func (v *topicView) broker(id int32) brokerView {
	b := &v.known[uint32(id)%uint32(len(v.known))]
	if b.registration == nil || b.registration.ID != id {
		b.registration = v.img.Cluster.Broker(id)
		_, b.hasListener = routing.NodeOf(b.registration, v.listener)
	}
	return *b
}

// byID describes the topic with an id. A client without Describe does not learn its name.
func (v *topicView) byID(ctx *rpc.Context, id uuid.UUID) protocol.MetadataResponseTopic {
	r := protocol.NewMetadataResponseTopic()
	r.ErrorCode, r.TopicId, r.Name = kerr.UnknownTopicId.Code, id, nil
	if topic := v.img.Topics.ByID(id); topic != nil {
		if ctx.Authorize(acl.Describe, acl.ResourceTopic, topic.Name) {
			return v.topic(topic)
		}
		r.ErrorCode = kerr.TopicAuthorizationFailed.Code
	}
	return r
}

func (v *topicView) topic(t *image.Topic) protocol.MetadataResponseTopic {
	r := protocol.NewMetadataResponseTopic()
	r.Name, r.TopicId, r.IsInternal = &t.Name, t.ID, topics.IsInternal(t.Name)
	r.Partitions = make([]protocol.MetadataResponsePartition, len(t.Partitions))
	for id, p := range t.Partitions {
		v.partition(&r.Partitions[id], int32(id), p)
	}
	return r
}

func (v *topicView) partition(r *protocol.MetadataResponsePartition, id int32, p *image.Partition) {
	r.SetDefaults()
	r.PartitionIndex, r.LeaderEpoch = id, p.LeaderEpoch
	r.ReplicaNodes, r.IsrNodes = p.Replicas, p.ISR
	if v.version == 0 {
		// v0 clients fail on a replica that is missing from the broker list, so leave such replicas
		// out.
		r.ReplicaNodes, r.IsrNodes = v.onlineReplicas(p.Replicas), v.onlineReplicas(p.ISR)
	}
	r.OfflineReplicas = v.offlineReplicas(p)
	seen := v.broker(p.Leader)
	leader, leaderHasListener := seen.registration, seen.hasListener
	if !leaderHasListener && leader != nil {
		v.withoutListener = leader
	}
	switch {
	case !leaderHasListener && leader != nil && v.version >= 6:
		r.LeaderId, r.ErrorCode = image.NoLeader, kerr.ListenerNotFound.Code
	case !leaderHasListener, v.listsFenced:
		r.LeaderId, r.ErrorCode = image.NoLeader, kerr.LeaderNotAvailable.Code
	case len(r.ReplicaNodes) < len(p.Replicas) || len(r.IsrNodes) < len(p.ISR):
		r.LeaderId, r.ErrorCode = p.Leader, kerr.ReplicaNotAvailable.Code
	default:
		r.LeaderId = p.Leader
	}
}

// onlineReplicas returns the replicas on brokers that clients can reach.
func (v *topicView) onlineReplicas(replicas []int32) []int32 {
	var out []int32
	for _, id := range replicas {
		if v.broker(id).isReachable() {
			out = append(out, id)
		}
	}
	return out
}

// offlineReplicas returns the replicas whose broker is unregistered, fenced or without the listener, or
// whose log directory has failed.
func (v *topicView) offlineReplicas(p *image.Partition) []int32 {
	var out []int32
	for _, id := range p.Replicas {
		if b := v.broker(id); !b.isReachable() || !isDirOnline(b.registration, p.Directory(id)) {
			out = append(out, id)
		}
	}
	return out
}

// isDirOnline reports whether a directory is online according to the broker's registration. A
// replica without a known directory counts as online.
func isDirOnline(b *image.Broker, dir uuid.UUID) bool {
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir) || dir == uuid.DirUnassigned || dir == uuid.DirMigrating
}
