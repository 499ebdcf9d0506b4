package storage

import (
	"bytes"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// A segment without a transaction index has no aborted transactions, so nothing in Kafka's files shows
// that such an index was lost. A log with aborted transactions therefore lists the size of each index
// in a file of its own, and loading rebuilds an index that is shorter than listed. A line counts only
// for a segment with the same base offset and size, so an outdated file is harmless.

// abortedCountsVersion is the first line of the file.
const abortedCountsVersion = "0\n"

// abortedCountPrefix returns the start of the line for a segment. The number of entries follows it.
func abortedCountPrefix(s *segment.Segment) []byte {
	return fmt.Appendf(nil, "\n%d %d ", s.Base, s.Size.Load())
}

// saveAbortedCounts rewrites the file if it is outdated. It runs after a roll and at a clean close.
func (l *Log) saveAbortedCounts() {
	l.flushing.mu.Lock()
	defer l.flushing.mu.Unlock()
	var lines []byte
	for _, s := range l.Segments() {
		if n := s.Txns.Len(); n > 0 {
			lines = fmt.Appendf(lines, "%s%d", abortedCountPrefix(s), n)
		}
	}
	if lines == nil || l.Unusable() {
		return
	}
	data := append(append([]byte(abortedCountsVersion), lines[1:]...), '\n')
	if old, err := env.ReadFile(l.fsys, l.path(layout.AbortedCountsFile)); err == nil && bytes.Equal(old, data) {
		return
	}
	if err := env.WriteFileAtomic(l.fsys, l.path(layout.AbortedCountsFile), data, 0o644); err != nil {
		l.logger.Warn("Cannot list the transaction indexes of a log; check the disk", "partition", l.tp, "error", err)
	}
}

// hasLostAbortedTxns reports whether the loaded transaction index of s is shorter than listed.
func (ld *loader) hasLostAbortedTxns(s *segment.Segment) bool {
	if ld.abortedCounts == nil && ld.hasFile(layout.AbortedCountsFile) {
		ld.abortedCounts, _ = env.ReadFile(ld.l.fsys, ld.l.path(layout.AbortedCountsFile)) // without it, the scrub finds the loss
	}
	if !bytes.HasPrefix(ld.abortedCounts, []byte(abortedCountsVersion)) {
		return false
	}
	_, rest, found := bytes.Cut(ld.abortedCounts, abortedCountPrefix(s))
	var listed int
	_, err := fmt.Fscan(bytes.NewReader(rest), &listed)
	return found && err == nil && s.Txns.Len() < listed
}
