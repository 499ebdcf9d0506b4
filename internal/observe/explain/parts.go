package explain

import (
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Condition says what a broker is and since when, why, and what would change that. Unlike Broker it
// does not look at partitions.
func (l *Ledger) Condition(broker int32) (state, reason, cure string) {
	c := l.condition(broker)
	if b := l.End.Cluster.Broker(broker); b == nil || b.Fenced {
		c.state += sinceText(c.since)
	}
	return c.state, c.reason, c.cure
}

// BrokerRecordText describes a record about a broker's registration.
func BrokerRecordText(r metadata.Record) string {
	if c, ok := r.(*metadata.BrokerRegistrationChangeRecord); ok && len(registrationChanges(c)) == 0 {
		return text(r, nil) + "updated its registration"
	}
	return text(r, nil)
}

// DirectoryLost reports whether the metadata says that a replica's log directory is offline.
func DirectoryLost(p *image.Partition, b *image.Broker) bool { return directoryLost(p, b) }
