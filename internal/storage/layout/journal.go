package layout

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

// JournalFile is the name of a log directory's write-ahead journal. Kafka ignores it.
const JournalFile = "ottla-journal"

// KeptJournal returns the name for a journal that could not be replayed in full.
func KeptJournal(nowMs int64) string { return fmt.Sprintf("%s.%d%s", JournalFile, nowMs, SavedSuffix) }

// IsKeptJournal reports whether name is a result of KeptJournal.
func IsKeptJournal(name string) bool {
	return strings.HasPrefix(name, JournalFile+".") && strings.HasSuffix(name, SavedSuffix)
}

// JournalMarker returns the name of the empty file that ties the journal's entries with a token to
// the segment with a base offset. The name ends in .deleted, so that Kafka and versions of Ottla
// without a journal remove the file when they load the log. That revokes the entries before such a
// broker can change the segment.
func JournalMarker(base int64, token uint64) string {
	return fmt.Sprintf("%s-%d-%016x%s", JournalFile, base, token, DeletedSuffix)
}

// ParseJournalMarker is the inverse of JournalMarker.
func ParseJournalMarker(name string) (base int64, token uint64, ok bool) {
	fields, ok := strings.CutPrefix(name, JournalFile+"-")
	if !ok {
		return 0, 0, false
	}
	baseText, tokenText, _ := strings.Cut(strings.TrimSuffix(fields, DeletedSuffix), "-")
	base, _ = strconv.ParseInt(baseText, 10, 64) // after an error, the names below differ
	token, _ = strconv.ParseUint(tokenText, 16, 64)
	return base, token, name == JournalMarker(base, token)
}

// JournalOwner returns the name of the empty file that accompanies a JournalMarker, and says which log
// directory has the journal. It stays true if someone moves the log to another directory.
func JournalOwner(directoryID uuid.UUID) string {
	return fmt.Sprintf("%s-in-%s%s", JournalFile, directoryID, DeletedSuffix)
}

// ParseJournalOwner is the inverse of JournalOwner.
func ParseJournalOwner(name string) (directoryID uuid.UUID, ok bool) {
	text, ok := strings.CutPrefix(name, JournalFile+"-in-")
	if !ok {
		return uuid.Zero, false
	}
	directoryID, err := uuid.Parse(strings.TrimSuffix(text, DeletedSuffix))
	return directoryID, err == nil && name == JournalOwner(directoryID)
}
