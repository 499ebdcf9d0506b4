package broker

import (
	"fmt"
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
	if topics, all := topicsToReconfigure(d, img, b.id); all || len(topics) > 0 {
		b.replicaPublisher.ConfigsChanged(topics, img)
	}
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

// topicsToReconfigure returns the existing topics whose effective configs may have changed. A
// change to this broker's configs or to the cluster defaults affects all topics.
func topicsToReconfigure(d *image.Delta, img *image.Image, broker int32) (topics []string, all bool) {
	for _, r := range d.Configs() {
		switch r.Type {
		case image.ResourceTopic:
			topics = append(topics, r.Name)
		case image.ResourceBroker:
			all = all || r.Name == "" || r.Name == fmt.Sprint(broker)
		}
	}
	if all {
		topics = nil
		for t := range img.Topics.All() {
			topics = append(topics, t.Name)
		}
		return topics, true
	}
	// Keep only the topics that exist both before and after this change.
	return slices.DeleteFunc(topics, func(name string) bool {
		t := img.Topics.ByName(name)
		return t == nil || d.Base().Topics.ByID(t.ID) == nil
	}), false
}
