package storage

import (
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Types of lower packages that appear in the methods of Log.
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
