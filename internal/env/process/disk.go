package process

// HangDisk blocks every change to the node's files until ResumeDisk, as freezing a file system does.
// Reads go on, and so does everything that does not wait for a write.
func (e *Env) HangDisk() { e.gate.update(func() { e.gate.diskHung = true }) }

// ResumeDisk undoes HangDisk. The blocked writes then complete.
func (e *Env) ResumeDisk() { e.gate.update(func() { e.gate.diskHung = false }) }

// awaitWritable is awaitThaw for a change to a file: it also blocks while the disk hangs.
func (g *gate) awaitWritable() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for (g.frozen || g.diskHung) && !g.killed {
		g.changed.Wait()
	}
	return !g.killed
}
