package journal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// FuzzJournal reads a journal with a correctly sealed frame of any content in each half, and with damage
// anywhere. Damage is a finding and no error, and it never changes an entry.
func FuzzJournal(f *testing.F) {
	entries := appendEntry(appendEntry(nil, entry{1, 0, []byte("first")}), entry{1, 5, []byte("second")})
	f.Add(entries, uint64(1), uint64(2), uint32(sectorBytes), uint16(0), []byte{})
	f.Add(entries, uint64(3), uint64(2), uint32(0), uint16(headerBytes+frameHeaderBytes), []byte("damage"))
	fsys, dir := real.New(real.Options{}).FS(), f.TempDir()
	f.Fuzz(func(t *testing.T, entries []byte, firstLap, secondLap uint64, previous uint32, at uint16, damage []byte) {
		h := header{directory: directoryID, id: 7, halfBytes: 4 * sectorBytes}
		file := make([]byte, h.fileBytes())
		copy(file, h.encode())
		for half, lap := range []uint64{firstLap, secondLap} {
			copy(file[h.start(uint64(half+1)):], sealFrame(slices.Concat(make([]byte, frameHeaderBytes), entries), h.id, lap, int64(previous)))
		}
		copy(file[int(at)%len(file):], damage)
		if err := os.WriteFile(filepath.Join(dir, layout.JournalFile), file, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := openReader(fsys, dir, directoryID)
		if err != nil {
			t.Fatal(err)
		}
		defer r.close()
		err = r.each(func(e entry) error {
			if e.position < 0 || !bytes.Contains(entries, appendEntry(nil, e)) {
				return fmt.Errorf("nobody wrote the entry %+v", e)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
