package ottlatest

import "github.com/ottla-io/ottla/internal/config"

// HangDisk blocks every write of the node until HealDisk, as fsfreeze does. The node keeps its
// connections and sends its heartbeats. Kill and Stop end the fault too.
//
// In a synctest bubble, a blocked write would stop the clock. There the node's produces,
// replication, coordinators and metadata log wait before they write, and a broker sees its disk as
// stalled from this call on.
func (n *Node) HangDisk() {
	inspector := n.n.Inspector()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.badDisk = true
	n.life.HangDisk()
	if n.c.inBubble && inspector != nil && n.endStall == nil {
		meter := inspector.Node().Logs().Stalls.Meter(config.AbsoluteDir(n.n.Config().LogDirs[0]))
		generation := meter.Begin()
		n.endStall = func() { meter.End(generation) }
	}
}

// FillDisk makes the node's disks look full until HealDisk, without using any space. The node then
// refuses produces with the retriable NOT_ENOUGH_REPLICAS, and leaves the ISRs that it cannot keep
// up with. Reads, offset commits and deletions go on. Kill and Stop end the fault too.
func (n *Node) FillDisk() {
	n.mu.Lock()
	n.life.FillDisk()
	responsive := !n.frozen && !n.badDisk
	n.mu.Unlock()
	if responsive {
		n.n.CheckDiskSpace()
	}
}

// HealDisk undoes HangDisk and FillDisk.
func (n *Node) HealDisk() {
	n.mu.Lock()
	n.badDisk = false
	n.life.ResumeDisk()
	if n.endStall != nil {
		n.endStall()
		n.endStall = nil
	}
	responsive := !n.frozen
	n.mu.Unlock()
	if responsive {
		n.n.CheckDiskSpace()
	}
}
