package controller

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Mirror handles the operation MirrorWrite of the private Mirror API. It writes a mirrorledger.Change as one
// atomic batch, or not at all.
//
// Errors: NOT_CONTROLLER; INVALID_UPDATE_VERSION if the change was derived from an outdated image; those
// of creating a topic, adding partitions and changing settings.
func (c *Controller) Mirror(_ *rpc.Context, req *protocol.MirrorRequest, respond func(*protocol.MirrorResponse)) {
	var change mirrorledger.Change
	if req.Op != protocol.MirrorWrite || json.Unmarshal(req.Body, &change) != nil {
		respond(mirrorapi.Response(mirrorapi.Empty{}, mirrorapi.Errorf(kerr.InvalidRequest, "a controller does not manage mirrors; send the request to a broker")))
		return
	}
	var written mirrorledger.Written
	appendWrite(c, "writeMirror", noTimeout, func() (operation.Result[struct{}], error) {
		written.DefaultReplicas = int(c.state.replication.ReplicationFactor())
		records, err := c.mirrorRecords(&change)
		if change.ValidateOnly {
			records = nil
		}
		return operation.Atomic(struct{}{}, records...), err
	}, func(lastOffset int64) { written.Offset = lastOffset }, func(_ struct{}, err error) {
		if err != nil {
			code, message := operation.CodeAndMessage(err)
			if message == nil {
				message = new(kerr.Name(code))
			}
			err = &mirrorapi.Error{Code: code, Message: *message}
		}
		respond(mirrorapi.Response(written, err))
	})
}

var errMirrorChanged = operation.Rejectf(kerr.InvalidUpdateVersion, "the mirror, its topics or the brokers have changed meanwhile; try again")

func (c *Controller) mirrorRecords(change *mirrorledger.Change) ([]metadata.Versioned, error) {
	key := mirrorledger.MirrorKey(change.Mirror)
	switch stored := c.state.configs.Stored(configs.Mirrors, key); {
	case stored == change.After && change.After != change.Before && len(change.Topics) == 0:
		return nil, nil // the retry of a change whose response was lost
	case stored != change.Before:
		return nil, errMirrorChanged
	}
	if change.Brokers != nil {
		for id, b := range c.state.cluster.Brokers() {
			if epoch, ok := change.Brokers[id]; !ok || epoch != b.Epoch {
				return nil, errMirrorChanged
			}
		}
	}
	records, err := mirrorEntryRecords(key, change.Before, change.After)
	if err != nil {
		return nil, err
	}
	if err := checkCollisions(change); err != nil {
		return nil, err
	}
	for _, t := range change.Topics {
		more, err := c.mirrorTopicRecords(t)
		if err != nil {
			return nil, err
		}
		records = append(records, more...)
	}
	for _, g := range change.Groups {
		group := configs.Resource{Type: configs.Group, Name: g.ID}
		more, err := c.state.configs.AlterIncremental(group, mirrorAlterations(g.Settings, g.Unset), false /* isNewTopic */, true /* forwarded */)
		if err != nil {
			return nil, err
		}
		records = append(records, more...)
	}
	if change.Before != "" && change.After == "" && c.state.configs.HasMirrorTopics(change.Mirror, change.Topics) {
		return nil, errMirrorChanged
	}
	acls, err := c.mirrorACLRecords(change)
	return append(records, acls...), err
}

// checkCollisions refuses a write that creates both a.b and a_b, since each creation looks only at the topics that exist.
// The broker then writes them one by one, so a trial of all topics need not fail for it.
func checkCollisions(change *mirrorledger.Change) error {
	created := map[string]string{}
	for _, t := range change.Topics {
		if t.ReplicationFactor == 0 || change.ValidateOnly {
			continue
		}
		key := topicname.CollisionKey(t.Name)
		if other, isTaken := created[key]; isTaken {
			return operation.Rejectf(kerr.InvalidTopicException, "topics %s and %s would share their metric names; leave one out", other, t.Name)
		}
		created[key] = t.Name
	}
	return nil
}

func mirrorAlterations(set map[string]string, unset []string) (all []configs.Alteration) {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		all = append(all, configs.Alteration{Key: name, Op: configs.OpSet, Value: new(set[name])})
	}
	for _, name := range unset {
		all = append(all, configs.Alteration{Key: name, Op: configs.OpDelete})
	}
	return all
}

func mirrorEntryRecords(key, before, after string) ([]metadata.Versioned, error) {
	switch {
	case len(after) > mirrorledger.MaxBytes:
		return nil, operation.Rejectf(kerr.InvalidConfig,
			"%s would have %d bytes, and the limit is %d; keep certificates in files on the brokers", key, len(after), mirrorledger.MaxBytes)
	case after == before:
		return nil, nil
	}
	return []metadata.Versioned{configs.Record(configs.Mirrors, key, after, after != "")}, nil
}

func (c *Controller) mirrorTopicRecords(t mirrorledger.TopicChange) (records []metadata.Versioned, err error) {
	key := mirrorledger.TopicKey(t.Name)
	if c.state.configs.Stored(configs.Mirrors, key) != t.Before {
		return nil, errMirrorChanged
	}
	if t.After == nil {
		return mirrorEntryRecords(key, t.Before, "")
	}
	entry := *t.After
	settings := mirrorAlterations(t.Settings, t.Unset)
	switch existing := c.state.replication.TopicByName(t.Name); {
	case t.ReplicationFactor != 0:
		records, entry.ID, err = c.state.replication.CreateMirrorTopic(t.Name, t.Partitions, c.mirrorReplicas(t), settings)
	case existing == nil || existing.ID != entry.ID:
		err = errMirrorChanged
	default:
		records, err = c.state.replication.ChangeMirrorTopic(t.Name, t.Partitions, settings)
	}
	if err == nil {
		records, err = c.mirrorEpochRecords(t.Name, &entry, records)
	}
	if err != nil {
		return nil, err
	}
	stored, err := mirrorEntryRecords(key, t.Before, entry.Text())
	return append(stored, records...), err
}

// mirrorReplicas returns the replication factor of a new mirror topic.
func (c *Controller) mirrorReplicas(t mirrorledger.TopicChange) int16 {
	if !t.RaisesToDefault {
		return t.ReplicationFactor
	}
	brokers := len(maps.Collect(c.state.cluster.Brokers()))
	return max(t.ReplicationFactor, int16(min(int(c.state.replication.ReplicationFactor()), brokers)))
}

// checkEnforcesMirrors refuses the registration of a broker that would accept writes to a mirror topic.
func (c *Controller) checkEnforcesMirrors(req *protocol.BrokerRegistrationRequest) error {
	if name, exists := c.state.configs.AnyMirror(); exists && !req.EnforcesMirrors() {
		return operation.Rejectf(kerr.UnsupportedVersion,
			"broker %d runs Apache Kafka, which cannot enforce mirror %s; promote and delete the mirror first",
			req.BrokerId, name)
	}
	return nil
}
