package mirror

import (
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Guard returns the publisher that closes mirror topics to writes. It must precede the broker's.
func (s *Service) Guard() image.Publisher { return guard{s.Replicas, map[string]uuid.UUID{}} }

type guard struct {
	replicas *replica.Manager
	// ids has the topics that the replicas know as mirror topics. A deleted topic stays until its entry
	// changes, so that it takes no write before its replicas are gone.
	ids map[string]uuid.UUID
}

func (guard) Name() string { return "MirrorGuard" }

func (guard) OnControllerChange(raft.LeaderAndEpoch) {}

func (g guard) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	keys := changedEntries(d, img)
	if len(keys) == 0 {
		return
	}
	topics, entries := map[uuid.UUID]replica.MirrorTopic{}, entriesOf(img)
	var removed []uuid.UUID
	for _, key := range keys {
		name, isTopic := mirrorledger.TopicOf(key)
		if !isTopic {
			continue
		}
		if id, isKnown := g.ids[name]; isKnown {
			removed = append(removed, id)
			delete(g.ids, name)
		}
		text, hasEntry := entries[key]
		if local := img.Topics.ByName(name); hasEntry && local != nil {
			if entry, err := mirrorledger.ParseTopic(text); err != nil || entry.ID == local.ID {
				topics[local.ID], g.ids[name] = forReplicas(entry), local.ID
			}
		}
	}
	g.replicas.SetMirrorTopics(topics, removed...)
}
