package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// NoNode stands for a node whose id is unknown, and for the leader of a quorum that has none.
const NoNode int32 = -1

// Observation is what was seen of a cluster. A part that could not be seen is nil.
type Observation struct {
	Nodes  []Node
	Quorum *Quorum
	// VoterAddresses has the voter set's addresses by node id, if a node has reported them.
	VoterAddresses map[int32]string
	// Image has at least the brokers and the partitions. Census counts the partitions of that image.
	Image  *image.Image
	Census *Census
	// HasUnknownMoves is set if the image cannot tell a replica that is being added from one that is behind.
	HasUnknownMoves bool
	// Emptied lists the fenced brokers that are known to have no replica.
	Emptied []int32
	// Listeners are the listeners that the observer does not use itself, and Groups the groups that are behind or keep rebalancing.
	Listeners []Listener
	Groups    []condition.GroupProgress
	// Hanging has the transactions that no coordinator will end.
	Hanging []condition.HangingTransaction
	// Protected is the pattern of the protected topics, if the observer may read it.
	Protected string

	// History, if set, returns the metadata log.
	History func() *explain.Ledger
	// IsHidden, if set, selects the topics that the findings must not name.
	IsHidden func(topic string) bool
	// IsVerbose makes the findings list every condition and every client, in place of the first few.
	IsVerbose bool
}

// Node is the result of contacting one listener.
type Node struct {
	ID           int32 // the id that the cluster advertises for this address, or NoNode
	Address      string
	IsController bool
	IsNamed      bool // the user has named this address
	IsDenied     bool // the user may not see the node's report
	Failure      *Failure
	ClusterID    string
	Report       *condition.Report
	Volumes      []condition.Volume
	// Obstacle says what has prevented a report, if neither a Failure nor the user's rights have.
	Obstacle string
	// QuorumError says why a broker got no description of the quorum from an active controller.
	QuorumError string
}

// Step is one of the steps that a request to a node takes, from the lookup of its name to its response.
type Step string

// The steps, in their order.
const (
	Name       Step = "name"
	Connection Step = "connection"
	TLS        Step = "tls"
	Protocol   Step = "protocol"
	Login      Step = "login"
	Response   Step = "response"
)

// Failure names the first step on the way to a node that has failed, and its error.
type Failure struct {
	Step   Step
	Detail string
}

// Quorum is the state of the quorum as its leader describes it. Without a leader, the state comes from the controllers that respond.
type Quorum struct {
	Leader, Epoch int32
	Voters        []Voter
	// IsGuessed is set if no controller has reported the voter set. Voters then lists the controllers that the user has named.
	IsGuessed bool
	// Elsewhere has the addresses at which voters do respond, although they are silent at their addresses in the voter set.
	Elsewhere []string
}

// Voter is one member of the quorum.
type Voter struct {
	ID       int32
	IsSilent bool
	// State describes what is wrong with the voter. It is empty for a voter that follows its leader closely.
	State string
}

// Responding counts the voters that are not silent.
func (q *Quorum) Responding() (n int) {
	for _, v := range q.Voters {
		if !v.IsSilent {
			n++
		}
	}
	return n
}

// Majority is the number of voters that an election needs.
func (q *Quorum) Majority() int { return len(q.Voters)/2 + 1 }

// Self returns what an Ottla node says about itself, or nil.
func (n Node) Self() *condition.Identity {
	if n.Report == nil {
		return nil
	}
	return n.Report.Identity
}

// IsForeign reports whether a node responds but makes no reports, like a node of Apache Kafka.
func (n Node) IsForeign() bool {
	return n.Failure == nil && n.Report == nil && !n.IsDenied && n.Obstacle == ""
}

// Place is a node's address, or its id if the observer has reached it by no advertised address.
func (n Node) Place() string { return cmp.Or(n.Address, fmt.Sprint("node ", n.ID)) }

// Reports returns the nodes' reports by node id. The id is the one in the report, because an address can lead to another
// node than the cluster advertises there.
func (o *Observation) Reports() map[int32]*condition.Report {
	reports := map[int32]*condition.Report{}
	for _, n := range o.Nodes {
		if self := n.Self(); self != nil {
			if reports[self.NodeID] == nil || reports[self.NodeID].Clients == nil || (reports[self.NodeID].Clients.IsPartial && n.Report.Clients != nil) { // the user's rights can differ by listener
				reports[self.NodeID] = n.Report
			}
		} else if n.Report != nil && n.ID != NoNode {
			reports[n.ID] = n.Report
		}
	}
	return reports
}

// IsBlind reports whether no node has responded.
func (o *Observation) IsBlind() bool {
	return !slices.ContainsFunc(o.Nodes, func(n Node) bool { return n.Failure == nil })
}

// Responds reports whether a broker has responded at its advertised address.
func (o *Observation) Responds(broker int32) bool {
	return slices.ContainsFunc(o.Nodes, func(n Node) bool { return n.ID == broker && !n.IsController && n.Failure == nil })
}

func (o *Observation) hides(topic string) bool { return o.IsHidden != nil && o.IsHidden(topic) }
