package replica

import (
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
)

// These aliases let callers use a replica's log without importing storage.
type (
	TopicPartition  = storage.TopicPartition
	Log             = *storage.Log
	AppendOptions   = storage.AppendOptions
	AppendInfo      = storage.AppendInfo
	Slice           = storage.Slice
	AbortedTxn      = storage.AbortedTxn
	TimestampOffset = storage.TimestampOffset
	Producer        = storage.Producer
	Directory       = logdir.Directory
	DirectoryLog    = logdir.DirectoryLog
	Logs            = *logdir.Manager
)

// The origins of an append.
const (
	FromClient      = storage.FromClient
	FromCoordinator = storage.FromCoordinator
)

// ErrDiskFull is the error of an append that was refused for lack of disk space.
var ErrDiskFull = storage.ErrDiskFull
