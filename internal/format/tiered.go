package format

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// refuseTiered fails if a directory holds a partition of a topic that the node's own metadata log
// marks as tiered. Such a log begins in remote storage. Running it as a local log would move its start
// offset and leader epochs forward, and Kafka would later delete the remote segments below them.
func (e *Ensemble) refuseTiered(fsys env.FS) error {
	tiered := tieredTopics(fsys, e.metadataDir)
	if len(tiered) == 0 {
		return nil
	}
	for _, d := range e.Dirs {
		entries, _ := fsys.ReadDir(d.Path) // an unreadable directory goes offline when its logs are loaded
		for _, entry := range entries {
			if topic, ok := layout.TopicOfDirectory(entry.Name()); ok && tiered[topic] {
				return fmt.Errorf("%s belongs to topic %s: %w. No file was changed. "+
					"Enable tiered storage with the store that the other brokers use", filepath.Join(d.Path, entry.Name()), topic, storage.ErrTiered)
			}
		}
	}
	return nil
}

// tieredTopics returns the topics with remote.storage.enable=true, as far as the metadata log can be
// read. The quorum repairs or reports a damaged log when it opens it.
func tieredTopics(fsys env.FS, metadataDir string) map[string]bool {
	const topicResource = 2
	tiered, names := map[string]bool{}, map[uuid.UUID]string{}
	_ = raft.ReadStored(fsys, raft.LogDir(metadataDir), func(b raft.Batch) {
		for _, v := range b.Records {
			switch r := v.Record.(type) {
			case *metadata.TopicRecord:
				names[r.TopicId] = r.Name
			case *metadata.RemoveTopicRecord:
				delete(tiered, names[r.TopicId])
			case *metadata.ConfigRecord:
				if r.ResourceType == topicResource && r.Name == "remote.storage.enable" {
					tiered[r.ResourceName] = r.Value != nil && strings.EqualFold(strings.TrimSpace(*r.Value), "true")
				}
			}
		}
	})
	return tiered
}
