package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// conditions reports what is wrong on the node. It reads nothing that a hung disk can block.
func (c *collector) conditions(e *exposition) {
	active := e.family(gauge, "ottla_conditions", "Conditions that are active on this node; see Runbooks.", "kind")
	raised := e.family(counter, "ottla_conditions_raised_total", "Conditions that this node has raised since it started.", "kind")
	for _, d := range condition.Kinds {
		now, ever := c.n.Conditions().Count(d.Kind)
		active(float64(now), string(d.Kind))
		raised(float64(ever), string(d.Kind))
	}
	refusals := e.family(counter, "ottla_refusals_total", "Failed requests and connections of clients and other nodes, without the routine ones; see ottla health.", "reason")
	totals := c.n.Conditions().RefusalTotals()
	for _, reason := range slices.Sorted(maps.Keys(totals)) {
		refusals(float64(totals[reason]), string(reason))
	}
	c.balancer(e)
	c.mirrors(e)
	if c.n.Broker() != nil {
		e.gauge("ottla_log_append_stall_seconds", "The longest time that an append was stuck in the last 30 s, in steps of 250 ms.",
			c.n.Logs().Stalls.Reading().Worst.Seconds())
	}
}

const (
	// diskPatience bounds a scrape's wait for the metrics of logs and partitions.
	diskPatience = 3 * time.Second
	// stallCheck is how often a waiting scrape checks whether a disk is known to be stalled.
	stallCheck = 100 * time.Millisecond
)

// collectWithoutHanging returns all metrics, or only those of the node if the broker's metrics wait
// for a disk. At most maxScrapes goroutines are ever left waiting.
func (c *collector) collectWithoutHanging() *exposition {
	if e := c.tryCollect(); e != nil {
		return e
	}
	e := new(exposition)
	c.collectNode(e, false)
	return e
}

// tryCollect runs a full collection on another goroutine, and returns nil if it gives up on that.
func (c *collector) tryCollect() *exposition {
	if c.n.DiskStalled() {
		return nil
	}
	select {
	case c.collecting <- struct{}{}:
	default:
		return nil
	}
	result := make(chan *exposition, 1)
	go func() {
		e := new(exposition)
		c.collect(e)
		<-c.collecting
		result <- e
	}()
	for waited := time.Duration(0); waited < diskPatience && !c.n.DiskStalled(); waited += stallCheck {
		tick := make(chan struct{})
		timer := c.n.Env().AfterFunc(stallCheck, func() { close(tick) })
		select {
		case e := <-result:
			timer.Stop()
			return e
		case <-tick:
		}
	}
	return nil
}
