package broker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
)

// publisher applies each new metadata image to the broker (Kafka's BrokerMetadataPublisher). It
// first makes the image visible to the request handlers, then updates the replicas, then the
// coordinators (which need the replicas), and then the topic configs.
//
// If the replicas came first, a Metadata response would call a new topic unknown while its logs are
// created, and some clients do not retry in that case. Such a response waits instead; see newLeaders.
type publisher struct {
	b            *Broker
	onFirstImage func()
	initialized  bool
	replaced     bool // another incarnation has taken over the broker id
	// logDefaults are the node's settings that the logs have; see config.Layers.OfLogs.
	logDefaults map[string]string
}

// Name implements image.Publisher.
func (p *publisher) Name() string { return "broker" }

// OnControllerChange does nothing: the channels learn the active controller from raft.
func (p *publisher) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate applies a new image.
func (p *publisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	b := p.b
	if p.replaced {
		return
	}
	if err := b.lifecycle.CheckIncarnation(img); err != nil {
		p.replaced = true
		b.onFault(err)
		return
	}
	b.newLeaders.begin(d, b.id)
	b.img.Store(img)
	if !p.initialized {
		b.env.Logger().Debug("Applying initial metadata", "offset", img.Provenance.Offset,
			"epoch", img.Provenance.Epoch, "metadataVersion", img.Features.MetadataVersion().String())
	}
	if d.Topics() != nil || d.Brokers() != nil || d.Features() != nil {
		b.replicaPublisher.Apply(d, img)
	}
	b.newLeaders.end()
	b.applied.Store(img)
	b.coordinators.OnMetadataUpdate(d, img)
	b.autoCreator.OnMetadataUpdate(img)
	p.reconfigure(d, img)
	b.heldResponses.onApplied(img.Provenance.Offset + 1)
	if p.initialized {
		for _, name := range d.Features() {
			b.env.Logger().Info("Feature level changed", "feature", name, "level", img.Features.Level(name))
		}
	}
	if !p.initialized {
		p.initialized = true
		p.onFirstImage()
	}
}

// reconfigure applies changed settings to the replicas. A setting of this broker, or of all brokers, concerns every
// topic only if logs take a default from it.
func (p *publisher) reconfigure(d *image.Delta, img *image.Image) {
	topics, concernsNode := changedSettings(d, img, p.b.id)
	if concernsNode || !p.initialized {
		before := p.logDefaults
		p.logDefaults = img.Configs.Layers(p.b.cfg).OfLogs()
		if concernsNode && !maps.Equal(before, p.logDefaults) {
			topics = nil
			for t := range img.Topics.All() {
				topics = append(topics, t.Name)
			}
		}
	}
	if concernsNode || len(topics) > 0 {
		p.b.replicaPublisher.ConfigsChanged(topics, img)
	}
}

// changedSettings returns the existing topics whose own settings have changed, and whether those of a broker or the
// cluster's defaults have.
func changedSettings(d *image.Delta, img *image.Image, broker int32) (topics []string, concernsNode bool) {
	for _, r := range d.Configs() {
		switch r.Type {
		case image.ResourceTopic:
			topics = append(topics, r.Name)
		case image.ResourceBroker:
			concernsNode = concernsNode || r.Name == "" || r.Name == fmt.Sprint(broker)
		}
	}
	// Keep only the topics that exist both before and after this change.
	return slices.DeleteFunc(topics, func(name string) bool {
		t := img.Topics.ByName(name)
		return t == nil || d.Base().Topics.ByID(t.ID) == nil
	}), concernsNode
}
