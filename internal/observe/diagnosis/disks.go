package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
)

const diskAlmostFull Kind = "disk_almost_full"

// minFreePercent is also the threshold of the alert OttlaDiskAlmostFull.
const minFreePercent = 10

func freePercent(v condition.Volume) float64 {
	return 100 * float64(v.FreeBytes) / float64(v.TotalBytes)
}

func isAlmostFull(v condition.Volume) bool {
	return v.TotalBytes > 0 && v.FreeBytes >= 0 && freePercent(v) < minFreePercent
}

// Volumes returns the volumes of the nodes that have told them, by node id.
func (o *Observation) Volumes() map[int32][]condition.Volume {
	all := map[int32][]condition.Volume{}
	for _, n := range o.Nodes {
		id := n.ID
		if self := n.Self(); self != nil {
			id = self.NodeID
		}
		if n.Volumes != nil && id != NoNode {
			all[id] = n.Volumes
		}
	}
	return all
}

// diskFindings returns a note for each node that runs short of space. It leaves out a node that has raised disk_full,
// which is a finding already.
func (o *Observation) diskFindings() (all []Finding) {
	reports, volumes := o.Reports(), o.Volumes()
	for _, id := range slices.Sorted(maps.Keys(volumes)) {
		f := Finding{
			Severity: Note, Kind: diskAlmostFull, Node: &id, Title: fmt.Sprintf("Node %d has a disk with less than %d%% free", id, minFreePercent),
			Remedies: []string{metadataDiskRemedy},
		}
		for _, v := range volumes[id] {
			if !isAlmostFull(v) {
				continue
			}
			f.Evidence = append(f.Evidence, fmt.Sprintf("the volume of %s is %.0f%% full, and has %d MB free", v.Directory, 100-freePercent(v), v.FreeBytes/1e6))
			if !reports[id].IsMetadataOnly(v.Directory) {
				f.Next = describeLogDirs(id)
				f.Remedies = []string{"add space, free what other programs use there, or move replicas with ottla rebalance. Never delete the node's files by hand"}
			}
		}
		if f.Evidence != nil && !reports[id].Has(condition.DiskFull) {
			all = append(all, f)
		}
	}
	return all
}

const metadataDiskRemedy = "add space, or free what other programs use there. Never delete the node's files by hand"

// describeMetadataDisk words a full or stalled directory that holds only the metadata log, and so has no producers.
func describeMetadataDisk(f *Finding, kind condition.Kind) {
	f.Severity, f.Next = Degraded, explainQuorum
	if kind == condition.DiskFull {
		f.Title = fmt.Sprintf("Node %d: The disk of the metadata log is down to its reserve", *f.Node)
		f.Evidence = append(f.Evidence, "once the reserve is used up too, the node can store no further change of the metadata")
		f.Remedies = []string{metadataDiskRemedy}
	} else {
		f.Title = fmt.Sprintf("Node %d: Writes to the metadata log hang or are very slow", *f.Node)
	}
}
