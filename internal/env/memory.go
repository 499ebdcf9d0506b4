package env

import "sync/atomic"

// MemoryOpener is an Env that has memory which outlives its process, but not a reboot.
type MemoryOpener interface {
	// OpenMemory opens or creates the named memory. It returns ErrLocked while another process has it
	// open, and errors.ErrUnsupported if the machine has no such memory. The memory describes the
	// directory dir, and may be discarded once that is gone.
	OpenMemory(name, dir string) (Memory, error)
}

// Memory is a list of pages. An access to a page never waits for a disk, and is allowed even after
// Close. The methods must not be called concurrently.
type Memory interface {
	// Pages returns the pages that the memory had when it was opened.
	Pages() [][]atomic.Int64
	// Grow adds a page of zeros.
	Grow() ([]atomic.Int64, error)
	// Close lets another process open the memory. Unless keep is set, that process finds it empty.
	Close(keep bool) error
}

// HeapMemory is the Memory of a node whose process is simulated. The zero value is empty.
type HeapMemory struct{ pages [][]atomic.Int64 }

// OpenMemory implements MemoryOpener for a single node, so it ignores its arguments.
func (m *HeapMemory) OpenMemory(_, _ string) (Memory, error) { return m, nil }

// Pages implements Memory.
func (m *HeapMemory) Pages() [][]atomic.Int64 { return m.pages }

// Grow implements Memory.
func (m *HeapMemory) Grow() ([]atomic.Int64, error) {
	const wordsPerPage = 64
	m.pages = append(m.pages, make([]atomic.Int64, wordsPerPage))
	return m.pages[len(m.pages)-1], nil
}

// Close implements Memory.
func (m *HeapMemory) Close(keep bool) error {
	if !keep {
		m.pages = nil
	}
	return nil
}
