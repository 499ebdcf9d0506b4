package image

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Writer takes the records of a snapshot. Each call is one batch.
type Writer interface {
	Append(records []metadata.Versioned) error
}

// recordsPerBatch is the number of records per Append. It is large enough to amortize the batch
// header, and small enough that a batch of large partitions stays below the 8 MiB limit.
const recordsPerBatch = 1024

// WriteOptions is Kafka's ImageWriterOptions.
type WriteOptions struct {
	// Version is the metadata.version whose record versions are used; 0 means the image's own.
	Version metadata.Version
	// OnLoss, if set, is called with a description of any state that Version cannot represent.
	OnLoss func(what string)
	// Transient promises that the Writer keeps no reference to a record after Append returns. Write
	// then reuses the records' memory.
	Transient bool
}

// Write writes the image as records, in the order of Kafka's snapshots. Replaying them onto the
// empty image reproduces this one.
func (img *Image) Write(w Writer, o WriteOptions) error {
	if o.Version == 0 {
		o.Version = max(img.Features.MetadataVersion(), metadata.MinVersion)
	}
	if o.OnLoss == nil {
		o.OnLoss = func(string) {}
	}
	r := &recordWriter{w: w, WriteOptions: o}
	if o.Transient {
		r.partitions = make([]metadata.PartitionRecord, recordsPerBatch)
	}
	r.writeFeatures(img.Features)
	if img.ZkMigration != metadata.ZkMigrationNone {
		r.add(&metadata.ZkMigrationStateRecord{ZkMigrationState: int8(img.ZkMigration)})
	}
	r.writeCluster(img.Cluster)
	r.writeTopics(img.Topics)
	for resource, settings := range img.Configs.All() {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			value := settings[name]
			r.add(&metadata.ConfigRecord{ResourceType: resource.Type, ResourceName: resource.Name, Name: name, Value: &value})
		}
	}
	for q := range img.ClientQuotas.All() {
		r.writeQuota(q)
	}
	if img.ProducerIDs.Next > 0 {
		r.add(&metadata.ProducerIdsRecord{BrokerId: -1, BrokerEpoch: -1, NextProducerId: img.ProducerIDs.Next})
	}
	for acl := range img.ACLs.All() {
		r.add(acl)
	}
	for credential := range img.Scram.All() {
		if !o.Version.Scram() {
			o.OnLoss("scram credentials")
			break
		}
		r.add(credential)
	}
	for token := range img.DelegationTokens.All() {
		if !o.Version.DelegationTokens() {
			o.OnLoss("delegation tokens")
			break
		}
		r.add(token)
	}
	r.flush()
	return r.err
}

// recordWriter collects records into batches. After an error it discards further records.
type recordWriter struct {
	WriteOptions
	w          Writer
	batch      []metadata.Versioned
	err        error
	partitions []metadata.PartitionRecord // if Transient, the reusable record for each position in batch
}

func (r *recordWriter) add(rec metadata.Record) {
	r.batch = append(r.batch, r.Version.Versioned(rec))
	if len(r.batch) >= recordsPerBatch {
		r.flush()
	}
}

func (r *recordWriter) flush() {
	if r.err == nil && len(r.batch) > 0 {
		r.err = r.w.Append(r.batch)
	}
	r.batch = r.batch[:0]
	if !r.Transient {
		r.batch = nil
	}
}

func (r *recordWriter) writeFeatures(f *Features) {
	if f.MetadataVersion() != 0 {
		// metadata.version comes first, because it determines the versions of the other records.
		r.add(&metadata.FeatureLevelRecord{Name: metadata.FeatureMetadata, FeatureLevel: int16(r.Version)})
	}
	for name, level := range f.All() {
		if name != metadata.FeatureMetadata {
			r.add(&metadata.FeatureLevelRecord{Name: name, FeatureLevel: level})
		}
	}
}

func (r *recordWriter) writeCluster(c *Cluster) {
	for b := range c.Brokers() {
		rec := &metadata.RegisterBrokerRecord{
			BrokerId: b.ID, IncarnationId: b.IncarnationID, BrokerEpoch: b.Epoch, Rack: b.Rack, Fenced: b.Fenced,
			InControlledShutdown: b.InControlledShutdown, UnknownTags: protocol.WithBrokerFile(nil, b.File),
		}
		for _, e := range b.Endpoints {
			rec.EndPoints = append(rec.EndPoints, metadata.RegisterBrokerRecordBrokerEndpoint{
				Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol,
			})
		}
		for _, f := range b.Features {
			rec.Features = append(rec.Features, metadata.RegisterBrokerRecordBrokerFeature{
				Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
			})
		}
		version := r.Version.RecordVersion(rec)
		if version >= 2 {
			rec.IsMigratingZkBroker = b.IsMigratingZkBroker
		} else if b.IsMigratingZkBroker {
			r.OnLoss("ZooKeeper migration flags of brokers")
		}
		if r.Version.DirectoryAssignment() {
			rec.LogDirs = b.Directories
		} else if len(b.Directories) > 0 {
			r.OnLoss("log directories of brokers")
		}
		if r.Version.CordonedLogDirs() {
			rec.CordonedLogDirs = b.CordonedDirs
		} else if len(b.CordonedDirs) > 0 {
			r.OnLoss("cordoned log directories")
		}
		r.add(rec)
	}
	for ctrl := range c.Controllers() {
		if !r.Version.ControllerRegistration() {
			r.OnLoss("controller registrations")
			return
		}
		rec := &metadata.RegisterControllerRecord{
			ControllerId: ctrl.ID, IncarnationId: ctrl.IncarnationID, ZkMigrationReady: ctrl.ZkMigrationReady,
		}
		for _, e := range ctrl.Endpoints {
			rec.EndPoints = append(rec.EndPoints, metadata.RegisterControllerRecordControllerEndpoint{
				Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol,
			})
		}
		for _, f := range ctrl.Features {
			rec.Features = append(rec.Features, metadata.RegisterControllerRecordControllerFeature{
				Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
			})
		}
		r.add(rec)
	}
}

func (r *recordWriter) writeTopics(t *Topics) {
	for topic := range t.All() {
		r.add(&metadata.TopicRecord{Name: topic.Name, TopicId: topic.ID})
		for id, p := range topic.Partitions {
			r.writePartition(topic, int32(id), p)
		}
	}
}

func (r *recordWriter) writePartition(topic *Topic, id int32, p *Partition) {
	if !r.Version.ELR() && len(p.ELR)+len(p.LastKnownELR) > 0 {
		r.OnLoss("eligible leader replicas")
	}
	if !r.Version.DirectoryAssignment() && slices.ContainsFunc(p.Directories, func(dir uuid.UUID) bool { return !dir.IsZero() }) {
		r.OnLoss("directory assignments of replicas")
	}
	if r.Transient {
		r.add(p.FillRecord(&r.partitions[len(r.batch)], topic.ID, id, r.Version))
	} else {
		r.add(p.Record(topic.ID, id, r.Version))
	}
}

func (r *recordWriter) writeQuota(q *ClientQuota) {
	var entity []metadata.ClientQuotaRecordEntityData
	for _, e := range q.Entity {
		entity = append(entity, metadata.ClientQuotaRecordEntityData{EntityType: e.Type, EntityName: e.Name})
	}
	for _, key := range slices.Sorted(maps.Keys(q.Values)) {
		r.add(&metadata.ClientQuotaRecord{Entity: entity, Key: key, Value: q.Values[key]})
	}
}
