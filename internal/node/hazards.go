package node

import (
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
)

// hazardPublisher reports what a broker cannot correct by itself: a setting that gives less protection
// than its file says, an address that other brokers have too, and stray logs.
type hazardPublisher struct {
	n             *Node
	sawFirstImage bool

	loweredMinISR, lacksELR bool // the warnings that are in effect
}

// Name implements image.Publisher.
func (p *hazardPublisher) Name() string { return "hazards" }

// OnControllerChange implements image.Publisher.
func (p *hazardPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate implements image.Publisher.
func (p *hazardPublisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	if !p.sawFirstImage || len(d.Configs()) > 0 || len(d.Features()) > 0 {
		p.checkSettings(img)
	}
	if !p.sawFirstImage || len(d.Brokers()) > 0 {
		p.checkAddresses(img)
	}
	p.sawFirstImage = true
}

// checkAddresses looks only at the inter-broker listener. Brokers may share another one on purpose, such as
// localhost for health checks.
func (p *hazardPublisher) checkAddresses(img *image.Image) {
	shared := img.Cluster.SharedAddress(p.n.cfg.NodeID, p.n.cfg.InterBrokerListener)
	if shared == "" {
		p.n.conditions.Clear(condition.SharedAddress, condition.Subject{})
		return
	}
	isNew := p.n.conditions.Raise(condition.SharedAddress, condition.Subject{}, shared)
	if isNew {
		p.n.env.Logger().Warn("Clients and followers can reach the wrong broker; give each broker its own address in advertised.listeners",
			"reason", shared)
	}
}

// checkSettings keeps one condition for all unsafe settings, and logs each when it becomes unsafe.
func (p *hazardPublisher) checkSettings(img *image.Image) {
	logger, layers := p.n.env.Logger(), img.Configs.Layers(p.n.cfg)
	var reasons []string
	minISR := layers.LoweredMinISR()
	if minISR != "" {
		reasons = append(reasons, minISR)
		if !p.loweredMinISR {
			logger.Warn("Writes with acks=all need fewer replicas than this broker's configuration says", "reason", minISR)
		}
	}
	durable := p.n.cfg.Bool("ottla.log.journal.enable") || config.Topic{Layers: layers}.Long("flush.messages") == 1
	lacksELR := durable && img.Features.Level(metadata.FeatureELR) < 1
	if lacksELR {
		const reason = "this broker fsyncs every write, but " + metadata.FeatureELR + " is 0"
		reasons = append(reasons, reason)
		if !p.lacksELR {
			logger.Warn("After a crash of all replicas, one that has lost its disk can be elected and erase the others; "+
				"run ottla features upgrade --feature eligible.leader.replicas.version=1", "reason", reason)
		}
	}
	p.loweredMinISR, p.lacksELR = minISR != "", lacksELR
	if len(reasons) == 0 {
		p.n.conditions.Clear(condition.UnsafeSetting, condition.Subject{})
	} else {
		p.n.conditions.Raise(condition.UnsafeSetting, condition.Subject{}, strings.Join(reasons, "; "))
	}
}
