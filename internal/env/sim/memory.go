package sim

import "github.com/ottla-io/ottla/internal/env"

// OpenMemory implements env.MemoryOpener. Like the page cache, the memory survives Kill but not Crash.
func (n *Node) OpenMemory(name, _ string) (env.Memory, error) {
	d := n.m.disk
	if d.memory == nil {
		d.memory = map[string]*env.HeapMemory{}
	}
	if d.memory[name] == nil {
		d.memory[name] = new(env.HeapMemory)
	}
	return d.memory[name], nil
}

// Reboot kills the process and restarts the kernel. Shared memory is lost as with Crash, but the files
// keep all writes.
func (n *Node) Reboot() {
	n.Kill()
	n.m.disk.memory = nil
}
