package ledger

import (
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
)

// Settings are the effective ottla.balancer.* settings of a node. docs/rebalancing.md describes them.
type Settings struct {
	Enabled        bool
	Interval       time.Duration
	BytesPerSecond int64
	GoneAfter      time.Duration
	// MaxDown, MaxFill and Tolerance are fractions.
	MaxDown, MaxFill, Tolerance float64
	ToleranceBytes              int64

	ElectsPreferred bool          // auto.leader.rebalance.enable
	DeleteDelay     time.Duration // log.segment.delete.delay.ms
}

// ReadSettings returns a node's settings as of an image.
func ReadSettings(node *config.Node, img *image.Image) Settings {
	n := img.Configs.Layers(node).Effective()
	fraction := func(key string) float64 { return float64(n.Long(key)) / 100 }
	return Settings{
		Enabled: n.Bool("ottla.balancer.enable"), Interval: n.Duration("ottla.balancer.interval.ms"),
		BytesPerSecond: Rate(node, img), GoneAfter: n.Duration("ottla.balancer.broker.gone.ms"),
		MaxDown: fraction("ottla.balancer.max.down.percent"), MaxFill: fraction("ottla.balancer.max.disk.percent"),
		Tolerance: fraction("ottla.balancer.tolerance.percent"), ToleranceBytes: n.Long("ottla.balancer.tolerance.bytes"),
		ElectsPreferred: n.Bool("auto.leader.rebalance.enable"), DeleteDelay: n.Duration("log.segment.delete.delay.ms"),
	}
}

// Rate returns ottla.balancer.bytes.per.second, at a lower cost than ReadSettings.
func Rate(node *config.Node, img *image.Image) int64 {
	text, _ := img.Configs.Layers(node).Lookup("ottla.balancer.bytes.per.second")
	rate, _ := strconv.ParseInt(text, 10, 64)
	return rate
}

// Changed reports whether a delta may change the ledger or a node's settings.
func Changed(d *image.Delta) bool {
	return slices.ContainsFunc(d.Configs(), func(r image.ConfigResource) bool { return r.Type == image.ResourceBroker })
}
