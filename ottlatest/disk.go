package ottlatest

// HangDisk blocks every write of the node until HealDisk, as fsfreeze does. The node keeps its
// connections and sends its heartbeats. Kill and Stop end the fault too.
func (n *Node) HangDisk() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.badDisk = true
	n.life.HangDisk()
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
	responsive := !n.frozen
	n.mu.Unlock()
	if responsive {
		n.n.CheckDiskSpace()
	}
}
