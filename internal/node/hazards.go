package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// strayRecheck is how often a broker that has stray logs checks whether they have been removed.
const strayRecheck = time.Minute

// hazardPublisher reports what a broker cannot correct by itself: a setting that gives less protection
// than its file says, and stray logs.
type hazardPublisher struct {
	n             *Node
	sawFirstImage bool
}

// Name implements image.Publisher.
func (p *hazardPublisher) Name() string { return "hazards" }

// OnControllerChange implements image.Publisher.
func (p *hazardPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate runs after the broker's publisher, which sets stray logs aside on the first image.
func (p *hazardPublisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	if !p.sawFirstImage {
		p.n.env.Go("find stray logs", p.findStrays)
	}
	if !p.sawFirstImage || len(d.Configs()) > 0 {
		p.checkMinISR(img)
	}
	p.sawFirstImage = true
}

func (p *hazardPublisher) checkMinISR(img *image.Image) {
	reason := img.Configs.Layers(p.n.cfg).LoweredMinISR()
	if reason == "" {
		p.n.conditions.Clear(condition.UnsafeSetting, condition.Subject{})
	} else if p.n.conditions.Raise(condition.UnsafeSetting, condition.Subject{}, reason) {
		p.n.env.Logger().Warn("Writes with acks=all need fewer replicas than this broker's configuration says", "reason", reason)
	}
}

// findStrays updates the conditions of stray logs. The log manager has logged them already. It lists
// directories, so it runs as a job.
func (p *hazardPublisher) findStrays() {
	found := false
	for _, dir := range p.n.cfg.LogDirs {
		entries, _ := p.n.env.FS().ReadDir(dir) // a failed directory is reported as offline
		subject := condition.Subject{Directory: dir}
		if strays := slices.DeleteFunc(layout.Strays(entries), p.n.logs.IsSetAside); len(strays) > 0 {
			// The names are left out, because a viewer may lack access to their topics.
			p.n.conditions.Raise(condition.StrayLog, subject, fmt.Sprintf("stray logs: %d", len(strays)))
			found = true
		} else {
			p.n.conditions.Clear(condition.StrayLog, subject)
		}
	}
	if found && !p.n.isStopping() {
		p.n.env.AfterFunc(strayRecheck, func() { p.n.env.Go("find stray logs", p.findStrays) })
	}
}
