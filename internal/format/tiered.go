package format

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
)

// refuseTiered fails if a directory holds a partition of a topic that the node's own metadata log
// marks as tiered. Such a log begins in remote storage. Running it as a local log would move its start
// offset and leader epochs forward, and Kafka would later delete the remote segments below them.
func (e *Ensemble) refuseTiered(fsys env.FS, tiered map[string]bool) error {
	if len(tiered) == 0 {
		return nil
	}
	if path, topic := findLog(fsys, e.Dirs, func(topic string) bool { return tiered[topic] }); path != "" {
		return fmt.Errorf("%s belongs to topic %s: %w. No file was changed. "+
			"Enable tiered storage with the store that the other brokers use", path, topic, storage.ErrTiered)
	}
	return nil
}
