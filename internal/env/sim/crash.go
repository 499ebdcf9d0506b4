package sim

import (
	"maps"
	"slices"
)

// sectorSize is the unit that a disk writes atomically.
const sectorSize = 512

// survival says which unsynced changes survive a crash.
type survival int

const (
	keepNone survival = iota
	keepAll
	keepPrefix // the oldest changes, up to a random point
	keepRandom // each change with a probability of one half
)

// crash applies a power cut to the disk, leaving the state that the next boot finds.
func (d *disk) crash() {
	w := d.w
	d.unlockAll()
	nameSurvival := survival(w.Crashes.IntN(4))
	cut := w.Crashes.IntN(len(d.unsyncedUpdates) + 1)
	for i, n := range d.unsyncedUpdates {
		if nameSurvival == keepAll || nameSurvival == keepPrefix && i < cut || nameSurvival == keepRandom && w.Crashes.Chance(0.5) {
			n.persist()
		} else {
			w.Count("name lost at a crash")
		}
	}
	d.unsyncedUpdates = nil
	d.used = 0
	d.recover(d.root, survival(w.Crashes.IntN(4)))
}

// recover walks the durable directory tree in name order and makes it the visible one.
func (d *disk) recover(in *inode, m survival) {
	in.removed = false
	if in.dir {
		in.entries = maps.Clone(in.durable)
		for _, name := range slices.Sorted(maps.Keys(in.entries)) {
			d.recover(in.entries[name], m)
		}
		return
	}
	d.recoverFile(in, m)
	d.used += in.pages.bytes()
}

func (d *disk) recoverFile(in *inode, m survival) {
	w := d.w
	size := in.size
	switch {
	case in.size == in.syncedSize || m == keepAll:
	case m == keepNone:
		size = in.syncedSize
	case in.size > in.syncedSize:
		size = in.syncedSize + w.Crashes.int64n(in.size-in.syncedSize)
	case w.Crashes.Chance(0.5):
		size = in.syncedSize // a truncation that did not reach the disk
	}
	if size != in.size {
		w.Count("file size lost at a crash")
	}
	for no, durable := range in.lost {
		in.pages.set(no, durable)
	}
	numbers := slices.Sorted(maps.Keys(in.dirty))
	cut := 0
	if m == keepPrefix {
		cut = w.Crashes.IntN(len(numbers) + 1)
	}
	for i, no := range numbers {
		if keep := m == keepAll || m == keepPrefix && i < cut || m == keepRandom && w.Crashes.Chance(0.5); !keep {
			w.Count("page lost at a crash")
			in.pages.set(no, in.dirty[no])
			continue
		}
		if m != keepAll {
			in.pages.set(no, d.tearOrGarble(in.pages.get(no), in.dirty[no]))
		}
	}
	in.dirty, in.lost = nil, nil
	in.dropPagesAfter(size)
	in.size, in.syncedSize = size, size
}

// tearOrGarble returns a page that was being written during the crash: intact, torn at a sector
// boundary, or with a garbled sector.
func (d *disk) tearOrGarble(written, durable *page) *page {
	w := d.w
	result := &page{}
	if written != nil {
		*result = *written
	}
	old := &page{}
	if durable != nil {
		old = durable
	}
	switch {
	case w.Crashes.Chance(d.faults.Torn):
		w.Count("page torn at a crash")
		from := (1 + w.Crashes.IntN(pageSize/sectorSize-1)) * sectorSize
		copy(result[from:], old[from:])
	case w.Crashes.Chance(d.faults.Garbled):
		from := w.Crashes.IntN(pageSize/sectorSize) * sectorSize
		if [sectorSize]byte(result[from:]) == [sectorSize]byte(old[from:]) {
			break // this sector was not being written
		}
		w.Count("page garbled at a crash")
		var noise [sectorSize]byte
		w.Crashes.Read(noise[:])
		for i := range noise {
			// Bytes that were synced earlier stay intact. A log has to append to its last sector,
			// so no format could survive their loss.
			if result[from+i] != old[from+i] {
				result[from+i] = noise[i]
			}
		}
	}
	return result
}

// dropPagesAfter discards the file's contents from size on.
func (in *inode) dropPagesAfter(size int64) {
	pages := (size + pageSize - 1) / pageSize
	in.pages = in.pages[:min(int64(len(in.pages)), pages)]
	if rest := size % pageSize; rest != 0 {
		if last := in.pages.get(size / pageSize); last != nil {
			fresh := *last
			clear(fresh[rest:])
			in.pages[size/pageSize] = &fresh
		}
	}
}
