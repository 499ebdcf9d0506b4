package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file covers the faults of a broker that come and go. The broker looks healthy in between, but the controllers remember.

// episodes is how often one broker has had a fault in the last minutes.
type episodes struct {
	count             int64
	firstAgo, lastAgo time.Duration
	detail            string // of the last one
}

// episodesOf sums up one kind of setback by broker. Each controller has counted what it saw while it was active, so their counts add up.
func (o *Observation) episodesOf(kind condition.Reason) map[int32]*episodes {
	byBroker := map[int32]*episodes{}
	for _, report := range o.Reports() {
		for _, s := range report.Setbacks {
			id, err := strconv.ParseInt(s.Subject, 10, 32)
			if s.Kind != kind || err != nil {
				continue
			}
			e, lastAgo := entry(byBroker, int32(id)), report.Time.Sub(s.Last).Round(time.Second)
			if e.count == 0 || lastAgo < e.lastAgo {
				e.lastAgo, e.detail = lastAgo, s.Detail
			}
			e.count += s.Count
			e.firstAgo = max(e.firstAgo, report.Time.Sub(s.First).Round(time.Second))
		}
	}
	return byBroker
}

func (o *Observation) episodeFindings() (all []Finding) {
	restarts := o.episodesOf(condition.UncleanRestart)
	for _, id := range slices.Sorted(maps.Keys(restarts)) {
		all = append(all, restartFinding(id, restarts[id]))
	}
	demotions := o.episodesOf(condition.Demotion)
	for _, id := range slices.Sorted(maps.Keys(demotions)) {
		if !o.isDown(id) && !o.isDemoted(id) {
			all = append(all, demotionFinding(id, demotions[id]))
		}
	}
	return all
}

// isDemoted reports whether a controller has the condition of a broker's demotion now, which is a finding already.
func (o *Observation) isDemoted(broker int32) bool {
	for _, report := range o.Reports() {
		if slices.ContainsFunc(report.Conditions, func(c condition.Condition) bool {
			return c.Kind == condition.BrokerDemoted && c.Node == fmt.Sprint(broker)
		}) {
			return true
		}
	}
	return false
}

func demotionFinding(broker int32, e *episodes) Finding {
	f := Finding{
		Severity: Note, Kind: recentDemotions, Node: &broker,
		Title:    fmt.Sprintf("The controller has demoted broker %d %s, last %v ago", broker, plural.Count(e.count, "time"), e.lastAgo),
		Evidence: []string{e.detail},
		Remedies: []string{"check that broker's disks and its network, also with large packets; unless the cause is gone, it is demoted again once it leads"},
	}
	if e.count > 1 {
		f.Severity = Risk
		f.gist = fmt.Sprintf("broker %d keeps being demoted", broker)
	}
	return f
}

func restartFinding(broker int32, c *episodes) Finding {
	f := Finding{
		Severity: Note, Kind: uncleanRestarts, Node: &broker,
		Title: fmt.Sprintf("Broker %d has restarted without a clean shutdown %v ago", broker, c.lastAgo),
		Remedies: []string{"find out what ended its process: look at the end of its previous log, and on its machine for the OOM killer, " +
			"a failed liveness probe, or a stop that did not wait"},
	}
	if c.count > 1 {
		f.Severity = Risk
		f.gist = fmt.Sprintf("broker %d has crashed %d times", broker, c.count)
		f.Title = fmt.Sprintf("Broker %d has restarted %d times without a clean shutdown", broker, c.count)
		f.Evidence = []string{fmt.Sprintf("first %v ago and last %v ago", c.firstAgo, c.lastAgo)}
	}
	if c.detail == condition.OnNewDirectories && c.count == 1 {
		f.Title = fmt.Sprintf("Broker %d has restarted on new log directories %v ago", broker, c.lastAgo)
		f.Remedies = []string{"if you have replaced its disk, do nothing; otherwise check that its volume is mounted, and outlives its container"}
	}
	return f
}
