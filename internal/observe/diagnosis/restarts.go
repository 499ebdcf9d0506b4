package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// crashes is what the controllers remember of one broker's restarts without a shutdown.
type crashes struct {
	count             int64
	firstAgo, lastAgo time.Duration
}

// restartFindings covers the brokers that have crashed or were killed. Such a broker looks healthy whenever it is up.
// Each controller has counted the restarts that it saw while it was active, so their counts add up.
func (o *Observation) restartFindings() (all []Finding) {
	byBroker := map[int32]*crashes{}
	for _, report := range o.Reports() {
		for _, s := range report.Setbacks {
			id, err := strconv.ParseInt(s.Subject, 10, 32)
			if s.Kind != condition.UncleanRestart || err != nil {
				continue
			}
			c, lastAgo := entry(byBroker, int32(id)), report.Time.Sub(s.Last)
			if c.count == 0 || lastAgo < c.lastAgo {
				c.lastAgo = lastAgo
			}
			c.count += s.Count
			c.firstAgo = max(c.firstAgo, report.Time.Sub(s.First))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byBroker)) {
		all = append(all, restartFinding(id, byBroker[id]))
	}
	return all
}

func restartFinding(broker int32, c *crashes) Finding {
	f := Finding{
		Severity: Note, Kind: uncleanRestarts, Node: &broker,
		Title: fmt.Sprintf("Broker %d has restarted without a clean shutdown %v ago", broker, c.lastAgo.Round(time.Second)),
		Remedies: []string{"find out what ended its process: look at the end of its previous log, and on its machine for the OOM killer, " +
			"a failed liveness probe, or a stop that did not wait"},
	}
	if c.count > 1 {
		f.Severity = Risk
		f.gist = fmt.Sprintf("broker %d has crashed %d times", broker, c.count)
		f.Title = fmt.Sprintf("Broker %d has restarted %d times without a clean shutdown", broker, c.count)
		f.Evidence = []string{fmt.Sprintf("first %v ago and last %v ago", c.firstAgo.Round(time.Second), c.lastAgo.Round(time.Second))}
	}
	return f
}
