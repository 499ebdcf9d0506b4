package diagnosis

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file reports the transactions that no coordinator will end.

const (
	offsetsTopic = "__consumer_offsets"
	// maxHanging bounds the hanging transactions that a short report has. Each partition needs its own commands.
	maxHanging = 10
)

// hangingFindings ignores the word of a former leader, which may have missed the marker.
func (o *Observation) hangingFindings() (all []Finding) {
	hanging := slices.DeleteFunc(slices.Clone(o.Hanging), func(t condition.HangingTransaction) bool {
		if o.Image == nil {
			return true
		}
		p := o.Image.Topics.Partition(t.Topic, t.Partition)
		return p == nil || p.Leader != t.Leader
	})
	for i, t := range hanging {
		if i == maxHanging && !o.IsVerbose {
			title := "The list leaves out " + plural.Count(len(hanging)-i, "further hanging transaction")
			return append(all, Finding{Severity: Note, Kind: moreFindings, Title: title, Next: []string{"explain", "problems"}})
		}
		all = append(all, hangingFinding(t))
	}
	return all
}

func hangingFinding(t condition.HangingTransaction) Finding {
	partition := []string{"--topic", t.Topic, "--partition", strconv.Itoa(int(t.Partition))}
	read := []string{"--offset", strconv.FormatInt(max(t.Start, t.LogStart), 10), "--isolation-level", "read_uncommitted", "--exit-at-end"}
	effect := fmt.Sprintf("read_committed consumers wait there, and the partition ends at %d", t.End)
	loss := "read_committed consumers then never get its records"
	format := []string{"--json"}
	if t.Topic == offsetsTopic {
		effect = "it has offsets of a group, so the consumers of those partitions cannot start"
		loss = "the group then reads that transaction's input again"
		format = []string{"--formatter", "org.apache.kafka.tools.consumer.OffsetsMessageFormatter"}
	}
	return Finding{
		Severity: Degraded, Kind: transactionHanging, gist: "a transaction hangs",
		Title: fmt.Sprintf("No coordinator will end the transaction that is open at offset %d of %s-%d", t.Start, t.Topic, t.Partition),
		Evidence: []string{
			effect,
			"its producer has not written there for at least " + roughly(t.Idle),
			"it may have committed in its other partitions, because a power cut can lose a commit marker",
		},
		Remedies:    []string{"first save its records, which this prints with all later ones", "then abort it; " + loss},
		Preparation: slices.Concat([]string{"console-consumer"}, partition, read, format),
		Command:     slices.Concat([]string{"transactions", "abort"}, partition, []string{"--start-offset", strconv.FormatInt(t.Start, 10)}),
	}
}
