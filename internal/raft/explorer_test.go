package raft

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/explore"
)

// TestAllHistories checks quorumWorld.harm in every state of a few Quorums, within each bound of
// testdata/bounds.txt. test/support/explore/README.md has the assumptions.
func TestAllHistories(t *testing.T) {
	explore.ForEachBound(t, func(t *testing.T, text explore.Bound) {
		b := &quorumBound{voters: 3, candidates: maxExploredNodes}
		text.Parse(t, map[string]*int8{
			"voters": &b.voters, "observers": &b.observers, "static": &b.static, "led": &b.led, "candidates": &b.candidates,
			"epochs": &b.epochs, "appends": &b.appends, "adds": &b.adds, "removals": &b.removals, "restarts": &b.restarts,
			"wipes": &b.wipes, "copies": &b.copies, "snapshots": &b.snapshots, "late": &b.late,
		})
		if b.voters+b.observers > maxExploredNodes || b.epochs > maxExploredEpochs || (b.static == 1 && b.wipes+b.copies > 0) {
			t.Fatalf("a bound has at most %d nodes and %d epochs, and a static quorum loses no disk", maxExploredNodes, maxExploredEpochs)
		}
		x := &quorumExplorer{nodeStates: nodeStates{b, map[string]*nodeState{}}}
		search := explore.Search[quorumWorld, quorumStep]{First: x.first(), Successors: x.successors}
		lastCommit := int32(0)
		search.Check(t, func(w quorumWorld) string {
			lastCommit = max(lastCommit, w.committed.lastEpoch())
			return w.harm()
		})
		t.Logf("%d states of single nodes", len(x.byFingerprint))
		if lastCommit < int32(b.epochs) {
			t.Errorf("inconclusive: no history commits a record in epoch %d", b.epochs)
		}
	})
}

const maxExploredEpochs = 5

// quorumBound is explained in testdata/bounds.txt.
type quorumBound struct {
	voters, observers, static, led, candidates, epochs int8
	quorumBudget
}

// quorumBudget says how often each of the limited steps may happen.
type quorumBudget struct{ appends, adds, removals, restarts, wipes, copies, snapshots, late int8 }

// quorumWorld is one state of the whole quorum.
type quorumWorld struct {
	nodes     [maxExploredNodes]*nodeState // node 1 first, and nil after the last
	committed epochList                    // the longest log that has been below a high watermark
	late      lateMessage
	left      quorumBudget
	elections [1 + maxExploredEpochs]int8 // how many each epoch has had
}

// lateMessage is on its way, unless it is zero.
type lateMessage struct {
	message    *message
	to         int8
	isResponse bool
}

func (w *quorumWorld) all() []*nodeState {
	if end := slices.Index(w.nodes[:], nil); end >= 0 {
		return w.nodes[:end]
	}
	return w.nodes[:]
}

// set replaces a node's state, and notes its election and its commits.
func (w *quorumWorld) set(n *nodeState) {
	if before := w.nodes[n.id-1]; n.leads && n.epoch <= maxExploredEpochs && !(before.leads && before.epoch == n.epoch) {
		w.elections[n.epoch]++
	}
	if n.committed.contains(w.committed) {
		w.committed = n.committed
	}
	if w.late.isResponse && w.late.to == n.id && !n.hasDeferred {
		w.late = lateMessage{} // it has arrived, or its connection has ended with the process
	}
	w.nodes[n.id-1] = n
}

// harm returns the invariant that a state breaks, or "".
func (w quorumWorld) harm() string {
	if epoch := slices.Index(w.elections[:], 2); epoch >= 0 {
		return fmt.Sprintf("epoch %d has two leaders", epoch)
	}
	for _, n := range w.all() {
		if n.harm != "" {
			return n.harm
		}
	}
	for _, n := range w.all() {
		if !w.committed.contains(n.committed) || !w.committed.contains(n.delivered) {
			return fmt.Sprintf("node %d has committed other records than %s", n.id, w.committed)
		}
		if n.log.contains(w.committed) {
			continue
		}
		if n.leads && n.epoch >= w.committed.lastEpoch() {
			return fmt.Sprintf("node %d leads, but lacks a committed record of %s", n.id, w.committed)
		}
		if w.canWin(n) {
			return fmt.Sprintf("node %d can be elected, but lacks a committed record of %s", n.id, w.committed)
		}
	}
	return ""
}

// canWin reports whether a majority of a node's voters has no better log. Only time then keeps it from leading,
// so this finds a loss one election before it happens.
func (w *quorumWorld) canWin(n *nodeState) bool {
	votes := 0
	for _, key := range n.voters {
		voter := w.nodes[key.ID-1]
		isBetter := voter.log.lastEpoch() > n.log.lastEpoch() || voter.log.lastEpoch() == n.log.lastEpoch() && len(voter.log) > len(n.log)
		if !isBetter && int8(key.DirectoryID[1]) == voter.lostDisks {
			votes++
		}
	}
	return votes > len(n.voters)/2
}

func (w quorumWorld) String() string {
	var nodes []string
	for _, n := range w.all() {
		nodes = append(nodes, fmt.Sprintf("%d: %v", n.id, n))
	}
	return strings.Join(nodes, "; ")
}

type quorumStep struct {
	node, peer int8
	what       string // may contain PEER and MESSAGE
	message    *message
}

func (s quorumStep) String() string {
	what := strings.ReplaceAll(s.what, "PEER", fmt.Sprint(s.peer))
	if s.message != nil {
		what = strings.ReplaceAll(what, "MESSAGE", s.message.name)
	}
	return fmt.Sprint(s.node, " ", what)
}

// quorumExplorer finds the successors of one state. Each step changes its world, and ends with emit.
type quorumExplorer struct {
	nodeStates
	quorumWorld
	from  quorumWorld
	visit func(quorumStep, quorumWorld)
}

// first returns formatted nodes, or with the limit led, a quorum in which every node has caught up with node 1.
func (x *quorumExplorer) first() quorumWorld {
	x.left = x.bound.quorumBudget
	for i := range x.bound.voters + x.bound.observers {
		x.nodes[i] = x.try(&nodeState{id: i + 1}, input{verb: isFormatted}).to
	}
	if x.bound.led == 0 {
		return x.quorumWorld
	}
	x.give(1, input{verb: timesOut})
	for range 6 {
		for _, n := range x.all() {
			for to := range int8(len(n.requests)) {
				if request := x.nodes[n.id-1].requests[to]; request != nil && x.harm() == "" && (n.id == 1 || x.nodes[0].leads) {
					response := x.give(max(to, 1), input{verb: getsRequest, message: request})
					x.respond(n.id, to, response)
				}
			}
		}
	}
	return x.quorumWorld
}

func (x *quorumExplorer) successors(from quorumWorld, visit func(quorumStep, quorumWorld)) {
	x.from = from
	x.quorumWorld = from
	x.visit = visit
	for _, n := range x.from.all() {
		x.act(n)
		for to, request := range n.requests {
			for _, receiver := range x.from.all() {
				if request != nil && receiver != n && (to == bootstrapServer || to == int(receiver.id)) {
					x.carry(n.id, int8(to), receiver.id, request)
				}
			}
		}
	}
	if late := x.late; late.isResponse {
		x.give(late.to, input{verb: getsDeferredResponse, message: late.message})
		x.emit(quorumStep{node: late.to, what: "gets the late response"})
	} else if late.message != nil {
		x.late = lateMessage{}
		x.give(late.to, input{verb: getsRequest, message: late.message})
		x.emit(quorumStep{node: late.to, what: "gets the late request"})
	}
}

// act has the steps that a node takes by itself, or for an operator.
func (x *quorumExplorer) act(n *nodeState) {
	if n.id <= x.bound.candidates || n.id > x.bound.voters {
		x.give(n.id, input{verb: timesOut})
		x.emit(quorumStep{node: n.id, what: "times out"})
	}
	x.spend(&x.left.restarts, n, input{verb: restarts}, "loses its power, and restarts")
	x.spend(&x.left.wipes, n, input{verb: losesDisk}, "restarts on a new disk")
	x.spend(&x.left.snapshots, n, input{verb: takesSnapshot}, "takes a snapshot")
	for _, peer := range x.from.all() {
		if peer != n && peer.log != "" && n.id == 1 { // with an empty log, it would found a second quorum
			x.spend(&x.left.copies, n, input{verb: copiesDirectory, peer: peer.id, source: peer}, "is formatted as standalone on a copy of PEER's directory")
		}
	}
	if !n.leads {
		return
	}
	x.spend(&x.left.appends, n, input{verb: appends}, "appends")
	for _, peer := range x.from.all() {
		x.spend(&x.left.adds, n, input{verb: addsVoter, peer: peer.id, disk: peer.lostDisks}, "adds voter PEER")
		x.spend(&x.left.removals, n, input{verb: removesVoter, peer: peer.id}, "removes voter PEER")
	}
}

// spend takes a step of which only so many are left, unless it changes nothing.
func (x *quorumExplorer) spend(left *int8, n *nodeState, in input, what string) {
	if *left > 0 && x.after(n, in).to != n {
		*left--
		x.give(n.id, in)
		x.emit(quorumStep{node: n.id, peer: in.peer, what: what})
	}
}

// carry has the fates of a request. It stays on its way until its sender has a response or another role, which
// also covers lost and repeated requests. to is the receiver, or bootstrapServer.
func (x *quorumExplorer) carry(sender, to, receiver int8, request *message) {
	deliver := input{verb: getsRequest, message: request}
	x.respond(sender, to, x.give(receiver, deliver))
	x.emit(quorumStep{sender, receiver, "sends MESSAGE to PEER", request})

	response := x.give(receiver, deliver)
	x.emit(quorumStep{sender, receiver, "sends MESSAGE to PEER; the response is lost", request})

	if x.left.late == 0 || x.late.message != nil || response == nil {
		return
	}
	x.left.late--
	x.late = lateMessage{message: request, to: receiver}
	x.emit(quorumStep{sender, receiver, "sends MESSAGE to PEER, which is late", request})

	x.left.late--
	x.give(receiver, deliver)
	x.give(sender, input{verb: defersResponse, peer: to})
	x.late = lateMessage{message: response, to: sender, isResponse: true}
	x.emit(quorumStep{sender, receiver, "sends MESSAGE to PEER; the response is late", request})
}

// respond gives a node the response to its request, which is nil if the receiver has broken down.
func (x *quorumExplorer) respond(id, from int8, response *message) {
	if response != nil {
		x.give(id, input{verb: getsResponse, peer: from, message: response})
	}
}

func (x *quorumExplorer) give(id int8, in input) (response *message) {
	t := x.after(x.nodes[id-1], in)
	x.set(t.to)
	return t.response
}

// emit visits the world if it is within the bound, and resets it for the next step.
func (x *quorumExplorer) emit(step quorumStep) {
	if x.quorumWorld != x.from && !slices.ContainsFunc(x.all(), x.isOutOfBound) {
		x.visit(step, x.quorumWorld)
	}
	x.quorumWorld = x.from
}

// isOutOfBound also lets only node 1 win the first epoch, since the voters are alike until then.
func (x *quorumExplorer) isOutOfBound(n *nodeState) bool {
	isMirrorImage := n.leads && n.epoch == 1 && n.id != 1 && x.elections[1] == 1
	return isMirrorImage || n.epoch > int32(x.bound.epochs)
}
