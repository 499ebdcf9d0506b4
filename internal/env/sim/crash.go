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
	// keepWholeFiles keeps all changes of a file or none, each file with a probability of one half. Only
	// SetWholeFileCrashes selects it.
	keepWholeFiles
)

const numSurvivals = int(keepRandom) + 1

// SetWholeFileCrashes sets the probability that a power cut leaves each unsynced file either complete or as
// it was at its last fsync, in any order, as delayed allocation does. Other cuts mostly leave a torn end, at
// which recovery stops. These leave gaps between intact files.
func (d Disk) SetWholeFileCrashes(probability float64) { d.m.disk.wholeFiles = probability }

// crash applies a power cut to the disk, leaving the state that the next boot finds.
func (d *disk) crash() {
	w := d.w
	d.unlockAll()
	d.memory = nil
	entrySurvival := survival(w.Crashes.IntN(numSurvivals))
	prefixLen := w.Crashes.IntN(len(d.unsyncedUpdates) + 1)
	for i, n := range d.unsyncedUpdates {
		if entrySurvival == keepAll || entrySurvival == keepPrefix && i < prefixLen ||
			entrySurvival == keepRandom && w.Crashes.Chance(0.5) {
			n.persist()
		} else {
			w.Count("name lost at a crash")
		}
	}
	d.unsyncedUpdates = nil
	d.used = 0
	mode := survival(w.Crashes.IntN(numSurvivals))
	if w.Crashes.Chance(d.wholeFiles) {
		mode = keepWholeFiles
	}
	d.recover(d.root, mode)
}

// recover makes the durable directory tree the visible one, and decides for each file which
// unsynced writes survive. It walks in name order, so that the random draws are deterministic.
func (d *disk) recover(in *inode, mode survival) {
	in.removed = false
	if in.dir {
		in.entries = maps.Clone(in.durable)
		for _, name := range slices.Sorted(maps.Keys(in.entries)) {
			d.recover(in.entries[name], mode)
		}
		return
	}
	if mode == keepWholeFiles {
		mode = []survival{keepNone, keepAll}[d.w.Crashes.IntN(2)]
	}
	d.recoverFile(in, mode)
	d.used += in.pages.bytes()
}

func (d *disk) recoverFile(in *inode, mode survival) {
	w := d.w
	size := in.size
	switch {
	case in.size == in.syncedSize || mode == keepAll:
	case mode == keepNone:
		size = in.syncedSize
	case in.size > in.syncedSize:
		size = in.syncedSize + w.Crashes.upToInclusive(in.size-in.syncedSize)
	case w.Crashes.Chance(0.5):
		size = in.syncedSize // a truncation that did not reach the disk
	}
	if size != in.size {
		w.Count("file size lost at a crash")
	}
	for pageNo, durable := range in.lost {
		in.pages.set(pageNo, durable)
	}
	dirtyPageNos := slices.Sorted(maps.Keys(in.dirty))
	prefixLen := 0
	if mode == keepPrefix {
		prefixLen = w.Crashes.IntN(len(dirtyPageNos) + 1)
	}
	for i, pageNo := range dirtyPageNos {
		if keep := mode == keepAll || mode == keepPrefix && i < prefixLen || mode == keepRandom && w.Crashes.Chance(0.5); !keep {
			w.Count("page lost at a crash")
			in.pages.set(pageNo, in.dirty[pageNo])
			continue
		}
		if mode != keepAll {
			in.pages.set(pageNo, d.tearOrGarble(in.pages.get(pageNo), in.dirty[pageNo]))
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
			// Garble only the bytes that the write changed, and leave bytes that were synced
			// earlier intact. A log has to append to its last sector, so no log format could
			// survive the loss of those bytes.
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
