package ottlatest

// HangDisk blocks every write of the node until HealDisk, as fsfreeze does. The node keeps its
// connections and sends its heartbeats. Kill and Stop end the fault too.
func (n *Node) HangDisk() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.badDisk = true
	n.life.HangDisk()
}

// HealDisk undoes HangDisk.
func (n *Node) HealDisk() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.badDisk = false
	n.life.ResumeDisk()
}
