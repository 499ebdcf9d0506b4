package storage

import (
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// These types of the subpackages appear in the methods of Log. The aliases let callers use a Log
// without importing the subpackages.
type (
	TopicPartition  = layout.TopicPartition
	DamageError     = layout.DamageError
	AppendOptions   = producer.AppendOptions
	Origin          = producer.Origin
	Verification    = producer.Verification
	Producer        = producer.Info
	AbortedTxn      = index.AbortedTxn
	TimestampOffset = segment.TimestampOffset
)

// The origins of a batch.
const (
	FromClient      = producer.FromClient
	FromCoordinator = producer.FromCoordinator
)
