package condition

// Relayed is what one node has learnt by asking another. With none of Report, Silence and Obstacle, the other node has
// responded, but makes no reports, like a node of Apache Kafka.
type Relayed struct {
	NodeID  int32
	Address string  `json:",omitempty"` // of a controller
	Report  *Report `json:",omitempty"`
	Quorum  *Quorum `json:",omitempty"` // nil unless the node leads the quorum
	// Silence says for how long the node has not responded, and Obstacle what else has prevented a report.
	Silence, Obstacle string `json:",omitempty"`
}

// Quorum is the leader's description of the quorum.
type Quorum struct {
	Leader, Epoch     int32
	Voters, Observers []QuorumReplica
	Addresses         map[int32]string `json:",omitempty"` // of the voters, if the description has them
}

// QuorumReplica is a replica of the metadata log. Its times are by the leader's clock, or -1 if there has been no such fetch.
type QuorumReplica struct {
	ID                    int32
	LogEnd                int64
	FetchedMs, CaughtUpMs int64
}
