package logends

import (
	"hash/fnv"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// NoEpoch stands for an unknown broker epoch or leader epoch.
const NoEpoch = -1

// The memory is a list of slots. The first is the header, and each other is free or describes a log.
const (
	slotWords = 4
	// The words of the header. The broker epoch is stored plus one, so that zeros vouch for nothing.
	formatWord, brokerEpochWord = 0, 1
	// The words of a log. The key is a hash of its directory's path, or 0 in a free slot.
	keyWord, endWord, leaderEpochWord = 0, 1, 2

	format = 0x6f74746c61_000001 // "ottla" and a version
)

// Table holds the end of each log, and the broker epoch for which those ends are complete.
type Table struct {
	logger *slog.Logger

	mu      sync.Mutex
	memory  env.Memory // nil once closed
	header  *Slot
	used    map[int64]*Slot // by key
	unseen  map[int64]bool  // the keys of the previous process whose logs have not been loaded
	free    []*Slot
	invalid bool // the table vouches for nothing until the process exits
}

// Slot is the entry of one log. The log serializes the calls of its methods.
type Slot [slotWords]atomic.Int64

// Open reads the table that the previous process has left in memory, or starts an empty one.
func Open(memory env.Memory, logger *slog.Logger) (*Table, error) {
	t := &Table{logger: logger, memory: memory, used: map[int64]*Slot{}, unseen: map[int64]bool{}}
	pages := memory.Pages()
	if len(pages) == 0 {
		page, err := memory.Grow()
		if err != nil {
			return nil, err
		}
		pages = append(pages, page)
	}
	t.header = (*Slot)(pages[0])
	known := t.header[formatWord].Load() == format
	if !known {
		t.storeBrokerEpoch(NoEpoch)
	}
	for _, page := range pages {
		for words := range slices.Chunk(page, slotWords) {
			switch s, key := (*Slot)(words), words[keyWord].Load(); {
			case s == t.header:
			case known && key != 0:
				t.used[key], t.unseen[key] = s, true
			default:
				t.release(s)
			}
		}
	}
	t.header[formatWord].Store(format)
	return t, nil
}

func (t *Table) brokerEpoch() int64 { return t.header[brokerEpochWord].Load() - 1 }

func (t *Table) storeBrokerEpoch(epoch int64) { t.header[brokerEpochWord].Store(epoch + 1) }

func (t *Table) release(s *Slot) {
	delete(t.used, s[keyWord].Swap(0))
	t.free = append(t.free, s)
}

// Attach returns the slot for the log that was just opened in dir. epochAt returns the leader epoch of
// a record, or NoEpoch if the record is deleted. If the log lacks the last record that the previous
// process had appended, the table stops vouching for that process.
func (t *Table) Attach(dir string, end int64, epochAt func(offset int64) int32) *Slot {
	if t == nil {
		return nil
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(dir)) // never fails
	key := int64(hash.Sum64() | 1)

	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.used[key]
	if t.unseen[key] {
		delete(t.unseen, key)
		wantEnd, wantEpoch := s[endWord].Load(), int32(s[leaderEpochWord].Load())
		epoch := epochAt(wantEnd - 1)
		if t.brokerEpoch() != NoEpoch && (end < wantEnd || epoch != wantEpoch && min(epoch, wantEpoch) != NoEpoch) {
			t.logger.Warn("Log lacks records that it had when the process ended; the broker registers as after a power cut",
				"dir", dir, "logEndOffset", end, "previousLogEndOffset", wantEnd)
			t.storeBrokerEpoch(NoEpoch)
		}
	}
	if s == nil {
		if s = t.allocate(); s == nil {
			return nil
		}
	}
	s.Set(end, epochAt(end-1))
	s[keyWord].Store(key)
	t.used[key] = s
	return s
}

// allocate returns a free slot, or nil. mu is held.
func (t *Table) allocate() *Slot {
	if t.invalid {
		return nil
	}
	if len(t.free) == 0 {
		page, err := t.memory.Grow()
		if err != nil {
			t.logger.Warn("Cannot track more log ends in shared memory; a crash of this process will count as a power cut", "error", err)
			t.invalid = true
			t.storeBrokerEpoch(NoEpoch)
			return nil
		}
		for words := range slices.Chunk(page, slotWords) {
			t.free = append(t.free, (*Slot)(words))
		}
	}
	s := t.free[len(t.free)-1]
	t.free = t.free[:len(t.free)-1]
	return s
}

// Set stores a log's end offset, and the leader epoch of its last record or NoEpoch. It must precede
// any acknowledgement of that record.
func (s *Slot) Set(end int64, leaderEpoch int32) {
	switch {
	case s == nil:
	case s[leaderEpochWord].Load() == int64(leaderEpoch):
		s[endWord].Store(end)
	default: // a kill between two stores must not pair an offset with another record's epoch
		s[leaderEpochWord].Store(NoEpoch)
		s[endWord].Store(end)
		s[leaderEpochWord].Store(int64(leaderEpoch))
	}
}

// Detach frees the slot of a log whose directory is about to be renamed or deleted.
func (t *Table) Detach(s *Slot) {
	if s != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.release(s)
	}
}

// FinishLoading returns the broker epoch of the previous process if all its logs have been attached
// and are complete, and NoEpoch otherwise.
func (t *Table) FinishLoading() (brokerEpoch int64) {
	if t == nil {
		return NoEpoch
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.unseen) > 0 && t.brokerEpoch() != NoEpoch {
		t.logger.Warn("Logs are missing that the broker had when its process ended; it registers as after a power cut", "count", len(t.unseen))
		t.storeBrokerEpoch(NoEpoch)
	}
	for key := range t.unseen {
		t.release(t.used[key])
	}
	t.unseen = nil
	return t.brokerEpoch()
}

// SetBrokerEpoch notes the registration for which the logs, as they are now, count as complete.
func (t *Table) SetBrokerEpoch(epoch int64) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.invalid {
		t.storeBrokerEpoch(epoch)
	}
}

// Invalidate makes the table vouch for nothing, for the rest of this process. After a disk error, the
// page cache may hold records that never reach the disk.
func (t *Table) Invalidate() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.invalid {
		t.invalid = true
		t.storeBrokerEpoch(NoEpoch)
	}
}

// Close releases the memory, and keeps it for the next process only if it vouches for something.
func (t *Table) Close() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	memory := t.memory
	if memory == nil {
		return nil
	}
	t.memory, t.invalid = nil, true
	return memory.Close(t.brokerEpoch() != NoEpoch)
}
