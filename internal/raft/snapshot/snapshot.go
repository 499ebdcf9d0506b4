package snapshot

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// The suffixes of a snapshot's file name. A file that is being written or downloaded has PartSuffix
// after Suffix; one that awaits removal has DeletedSuffix.
const (
	Suffix        = ".checkpoint"
	PartSuffix    = ".part"
	DeletedSuffix = ".deleted"
)

// ID identifies a snapshot. The snapshot covers all offsets below EndOffset, and Epoch is the epoch
// of the last record that it covers.
type ID struct {
	EndOffset int64
	Epoch     int32
}

// BootstrapID identifies the snapshot that `storage format` writes. Unlike other snapshots it
// summarizes no part of the log. It holds the records that the first leader appends.
var BootstrapID = ID{}

// String returns the id as the file name spells it.
func (id ID) String() string { return fmt.Sprintf("%020d-%010d", id.EndOffset, id.Epoch) }

// Compare orders snapshots by end offset, then by epoch.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.EndOffset, other.EndOffset), cmp.Compare(id.Epoch, other.Epoch))
}

// Path returns the path of a snapshot in the metadata log's directory.
func Path(logDir string, id ID) string {
	return filepath.Join(logDir, id.String()+Suffix)
}

// PartPath returns the path of an unfinished snapshot. The tag keeps concurrent attempts apart.
func PartPath(logDir string, id ID, tag string) string {
	return filepath.Join(logDir, id.String()+"-"+tag+Suffix+PartSuffix)
}

// ParseName parses the file name of a finished snapshot: 20 digits of end offset, a hyphen, 10
// digits of epoch, and Suffix.
func ParseName(name string) (ID, bool) {
	base, ok := strings.CutSuffix(name, Suffix)
	if !ok || len(base) != 31 || base[20] != '-' {
		return ID{}, false
	}
	end, err1 := strconv.ParseInt(base[:20], 10, 64)
	epoch, err2 := strconv.ParseInt(base[21:], 10, 32)
	if err1 != nil || err2 != nil || end < 0 || epoch < 0 {
		return ID{}, false
	}
	return ID{end, int32(epoch)}, true
}

// Header is the content of a snapshot's first batch.
type Header struct {
	LastContainedLogTime int64 // milliseconds
	KRaftVersion         int16 // 0 if the snapshot has no such record
	Voters               *voterset.Set
}
