package sim

// This file lets a directed test choose what a power cut takes.

// WriteBack makes a file's contents durable at once, as the kernel may do at any time without an fsync.
func (d Disk) WriteBack(name string) error {
	in, err := d.m.disk.lookup(name)
	if err != nil {
		return pathError("write back", name, err)
	}
	clear(in.dirty)
	in.syncedSize = in.size
	return nil
}

// CrashLosingUnsynced is Crash, after which all names have survived, and each file is as it was at its
// last fsync or WriteBack.
func (n *Node) CrashLosingUnsynced() {
	if !n.Alive() {
		return
	}
	d := n.m.disk
	for _, update := range d.unsyncedUpdates {
		update.persist()
	}
	d.unsyncedUpdates = nil
	d.recover(d.root, keepNone)
	n.Crash()
}
