package metadatalog

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/dump"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// metadataFolder is the folder of the metadata log in a log directory.
const metadataFolder = "__cluster_metadata-0"

// ledgerOfFiles reads a folder (its newest snapshot and the log behind that), a log directory that has it, a snapshot or a segment. Nothing
// is locked: a node may be writing there.
func ledgerOfFiles(from string, history bool) (*explain.Ledger, error) {
	files, err := metadataFiles(from)
	if err != nil {
		return nil, err
	}
	l := explain.NewLedger(history)
	for _, name := range files {
		r, err := dump.OpenBatches(name, math.MaxInt64)
		if err != nil {
			return nil, err
		}
		if id, ok := snapshot.ParseName(filepath.Base(name)); ok {
			err = l.ReadSnapshot(id, r.Next)
		} else {
			err = l.ReadLog(r.Next)
		}
		r.Close()
		if err != nil {
			return nil, err
		}
	}
	return l, nil
}

// metadataFiles are the files to be replayed, in order.
func metadataFiles(from string) ([]string, error) {
	info, err := os.Stat(from)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{from}, nil
	}
	if inner := filepath.Join(from, metadataFolder); filepath.Base(from) != metadataFolder {
		if info, err := os.Stat(inner); err == nil && info.IsDir() {
			from = inner
		}
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return nil, err
	}
	var segments []string
	newest := snapshot.ID{}
	for _, e := range entries {
		if id, ok := snapshot.ParseName(e.Name()); ok && id.EndOffset > newest.EndOffset {
			newest = id
		}
		if strings.HasSuffix(e.Name(), ".log") {
			segments = append(segments, filepath.Join(from, e.Name()))
		}
	}
	if newest.EndOffset > 0 {
		segments = append([]string{snapshot.Path(from, newest)}, segments...)
	}
	if len(segments) == 0 {
		return nil, fmt.Errorf("%s holds no metadata log; name a log directory or its %s", from, metadataFolder)
	}
	return segments, nil
}
