package node

import (
	"path/filepath"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/kept"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// KeptMetadata lists the damaged segments that the node has taken out of its metadata log. It reads the directory.
func (n *Node) KeptMetadata() (list []condition.Kept, err error) {
	dir := filepath.Join(config.AbsoluteDir(n.cfg.MetadataLogDir), layout.MetadataDir)
	items, err := kept.FilesIn(n.env.FS(), dir, layout.TopicPartition{}, uuid.Zero)
	for _, item := range items {
		list = append(list, item.Report(item.Modified))
	}
	return list, err
}

func (n *Node) topicName(id uuid.UUID) (name string, ok bool) {
	if t := n.Image().Topics.ByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}
