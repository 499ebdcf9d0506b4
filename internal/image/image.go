package image

import "github.com/ottla-io/ottla/internal/metadata"

// Image is Kafka's MetadataImage: the state of the cluster at one offset of the metadata log. It is
// immutable, and its zero value is the empty cluster. A nil pointer field stands for an empty part,
// and its methods are safe to call.
type Image struct {
	Provenance       Provenance
	Features         *Features
	Cluster          *Cluster
	Topics           *Topics
	Configs          *Configs
	ClientQuotas     *ClientQuotas
	ProducerIDs      ProducerIDs
	ACLs             *ACLs
	Scram            *Scram
	DelegationTokens *DelegationTokens
	// ZkMigration is the state of an unfinished migration from ZooKeeper, or ZkMigrationNone.
	ZkMigration metadata.ZkMigration
}

// Provenance is Kafka's MetadataProvenance: the last record that an image includes.
type Provenance struct {
	Offset int64 // -1 in an empty image
	Epoch  int32
	Time   int64 // append time in milliseconds; -1 in an empty image
	// BatchAligned is set if Offset is the last offset of its batch. Only such an image can be
	// written as a snapshot.
	BatchAligned bool
}

// Empty is the image before the first record.
var Empty = &Image{Provenance: Provenance{Offset: -1, Epoch: -1, Time: -1, BatchAligned: true}}
