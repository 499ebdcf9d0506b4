package survey

import (
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// Status is a verdict in one word. Programs read it, so the values never change.
type Status string

// The values of a Status.
const (
	Healthy   Status = "healthy"
	Unhealthy Status = "unhealthy"
	Unknown   Status = "unknown"
)

// Verdict is the judgement of a survey. The counts of a part that the survey has not seen are nil.
type Verdict struct {
	Status   Status
	Findings []diagnosis.Finding // the worst first
	diagnosis.Summary
	Quorum     *QuorumCounts
	Brokers    *BrokerCounts
	Partitions *diagnosis.Counts
}

// QuorumCounts sums up the quorum. Leader is nil without one.
type QuorumCounts struct {
	Leader     *int32 `json:"leader"`
	Voters     int    `json:"voters"`
	Responding int    `json:"responding"`
}

// BrokerCounts counts the registered brokers, and those that are unfenced, respond, and do not send their clients away.
type BrokerCounts struct {
	Total   int `json:"total"`
	Serving int `json:"serving"`
}

// Judge turns the survey into findings and a verdict.
func (s *Survey) Judge() Verdict {
	v := Verdict{Status: Healthy}
	v.Findings, v.Summary = s.Diagnose()
	worst := diagnosis.Note
	if len(v.Findings) > 0 {
		worst = v.Findings[0].Severity
	}
	switch {
	case worst <= diagnosis.Degraded:
		v.Status = Unhealthy
	case worst == diagnosis.Unknown, s.IsIncomplete:
		v.Status = Unknown
	}
	if q := s.Quorum; q != nil {
		v.Quorum = &QuorumCounts{Voters: len(q.Voters), Responding: q.Responding()}
		if q.Leader != diagnosis.NoNode {
			v.Quorum.Leader = &q.Leader
		}
	}
	if s.Census != nil {
		v.Brokers, v.Partitions = s.countBrokers(), new(s.Census.Counts)
	}
	return v
}

func (s *Survey) countBrokers() *BrokerCounts {
	var counts BrokerCounts
	reports := s.Reports()
	areReachable := s.BetterListener() != nil
	for b := range s.Image.Cluster.Brokers() {
		counts.Total++
		if !b.Fenced && !reports[b.ID].Has(condition.BrokerReplaced) && (areReachable || s.Responds(b.ID)) {
			counts.Serving++
		}
	}
	return &counts
}

// Headline is the verdict in one sentence, such as "Healthy: controller 1 leads 3 of 3 voters; 3 of 3 brokers serving; 9 partitions".
func (v Verdict) Headline() string {
	var parts []string
	if q := v.Quorum; q != nil && q.Leader != nil {
		parts = append(parts, fmt.Sprintf("controller %d leads %d of %s", *q.Leader, q.Responding, plural.Count(q.Voters, "voter")))
	}
	if v.Brokers != nil {
		parts = append(parts, fmt.Sprintf("%d of %s serving", v.Brokers.Serving, plural.Count(v.Brokers.Total, "broker")), v.Partitions.Summary())
	}
	text := map[Status]string{Healthy: "Healthy", Unhealthy: "Unhealthy", Unknown: "Cannot tell whether the cluster is healthy"}[v.Status]
	if v.Status == Healthy && v.Brokers == nil {
		text = "The quorum is healthy"
	}
	if v.Troubles != "" {
		text += "; " + v.Troubles
	}
	if parts == nil {
		return text + "."
	}
	return text + ": " + strings.Join(parts, "; ") + "."
}
