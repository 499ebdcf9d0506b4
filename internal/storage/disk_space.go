package storage

import (
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// ErrDiskFull is the error of an append that was refused or undone for lack of space. The log stays
// usable.
var ErrDiskFull = space.ErrFull

// Volume returns the disk that holds the log, or nil if nobody watches its free space.
func (l *Log) Volume() *space.Volume { return l.host.space }

// admit returns ErrDiskFull if the disk has too little space to append the batches in b, which have
// priority p unless they are essential.
func (l *Log) admit(b []byte, p space.Priority) error {
	if l.tp.Topic == config.DeadLetters { // a queue needs them to work off its backlog
		p = min(p+1, space.Compacted)
	}
	if l.host.space.Admit(p) == nil {
		return nil
	}
	if !config.HoldsClusterState(l.tp.Topic) { // which is needed to consume, to end transactions or to free space
		for ; len(b) > 0; b = b[record.Batch(b).Length():] {
			if batch := record.Batch(b); batch.IsLegacy() || !batch.IsControl() {
				return ErrDiskFull
			}
		}
	}
	return l.host.space.Admit(space.Essential)
}
