package diagnosis

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// keptEvidence lists the kept records that a node's conditions of one kind are about, the largest first.
func (o *Observation) keptEvidence(report *condition.Report, kind condition.Kind) (lines []string) {
	more := report.OmittedKept[kind]
	for _, k := range report.Kept {
		switch {
		case k.Condition != kind:
		case o.IsVerbose || len(lines) < MaxEvidence:
			lines = append(lines, DescribeKept(k, report.Time))
		default:
			more++
		}
	}
	if more > 0 {
		lines = append(lines, fmt.Sprintf("%d smaller ones are not shown", more))
	}
	return lines
}

// DescribeKept says in one line what kept records are, and when they go. now is the time of their node.
func DescribeKept(k condition.Kept, now time.Time) string {
	partition, size := "", "of unknown size"
	if k.Topic != "" {
		partition = fmt.Sprintf("%s-%d: ", k.Topic, k.Partition)
	}
	if k.Bytes >= 0 {
		size = plural.Bytes(k.Bytes)
	}
	end := "retention deletes it after " + k.Until.UTC().Format(time.RFC3339)
	if k.Stays != "" {
		end = "retention spares it, because " + k.Stays
	} else if k.Until.Before(now) {
		end = "it is due at the next check of retention"
	}
	return fmt.Sprintf("%s%s (%s, set aside %s ago) has %s; %s", partition, k.Path, size, roughly(max(now.Sub(k.Since), 0)), k.Reason, end)
}
