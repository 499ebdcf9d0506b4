package source

// ReplicasOf returns how many replicas a partition is meant to have. One that is being reassigned lists more, and
// always has one outside its ISR. So a partition with a shrunk ISR counts at most what the fullest settled one has.
func (t *Topic) ReplicasOf(partition int32) int {
	if _, isShrunk := t.ShrunkISRs[partition]; isShrunk {
		return min(len(t.Replicas[partition]), t.MostReplicas())
	}
	return len(t.Replicas[partition])
}

// MostReplicas returns the replication factor with which no partition of a copy has fewer replicas than here.
func (t *Topic) MostReplicas() int { return max(t.ReplicationFactor, t.mostSettled) }
