package diagnosis

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
)

const diskAlmostFull Kind = "disk_almost_full"

// minFreePercent is also the threshold of the alert OttlaDiskAlmostFull.
const minFreePercent = 10

// Volume is the space on the volume of one log directory.
type Volume struct {
	Directory             string
	TotalBytes, FreeBytes int64 // negative if unknown
}

func (v Volume) freePercent() float64 { return 100 * float64(v.FreeBytes) / float64(v.TotalBytes) }

func (v Volume) isAlmostFull() bool {
	return v.TotalBytes > 0 && v.FreeBytes >= 0 && v.freePercent() < minFreePercent
}

// Has reports whether the node has raised a condition of that kind.
func (n Node) Has(kind condition.Kind) bool {
	return n.Report != nil && slices.ContainsFunc(n.Report.Conditions, func(c condition.Condition) bool { return c.Kind == kind })
}

// diskFindings returns a note for each broker that runs short of space. It leaves out a broker that has raised disk_full,
// which is a finding already.
func (o *Observation) diskFindings() (all []Finding) {
	for _, n := range o.Nodes {
		var evidence []string
		for _, v := range n.Volumes {
			if v.isAlmostFull() {
				evidence = append(evidence, fmt.Sprintf("the volume of %s is %.0f%% full, and has %d MB free", v.Directory, 100-v.freePercent(), v.FreeBytes/1e6))
			}
		}
		if evidence == nil || n.ID == NoNode || n.Has(condition.DiskFull) {
			continue
		}
		all = append(all, Finding{
			Severity: Note, Kind: diskAlmostFull, Node: &n.ID, Evidence: evidence, Next: describeLogDirs(n.ID),
			Title:    fmt.Sprintf("Broker %d has a disk with less than %d%% free", n.ID, minFreePercent),
			Remedies: []string{"add space, free what other programs use there, or move replicas with ottla rebalance. Never delete the node's files by hand"},
		})
	}
	return all
}
