package layout

import "fmt"

// A mark is an empty file in a partition's directory, whose name states a fact about the log. The names
// end in .deleted, so that Kafka, which does not keep the facts true, removes them when it loads the log.
const (
	prefixMarkFormat  = "ottla-prefix-%d" + DeletedSuffix
	gapMarkFormat     = "ottla-gap-%d-%d" + DeletedSuffix
	cleanedMarkFormat = "ottla-cleaned-%d" + DeletedSuffix
	expiryMarkFormat  = "ottla-expiry-%d-%d" + DeletedSuffix
	startMarkFormat   = "ottla-start-%d" + DeletedSuffix
)

// UnsyncedMark says that the prefix mark, or the removal of a gap mark, may not be durable yet.
const UnsyncedMark = "ottla-unsynced" + DeletedSuffix

// InSyncMark says that the replica has been in sync while it had no record.
const InSyncMark = "ottla-in-sync" + DeletedSuffix

// PrefixMark returns the name that says: above this offset, each gap that is no hole has a GapMark.
func PrefixMark(offset int64) string { return fmt.Sprintf(prefixMarkFormat, offset) }

// ParsePrefixMark is the inverse of PrefixMark.
func ParsePrefixMark(name string) (offset int64, ok bool) { return parseMark(name, prefixMarkFormat) }

// CleanedMark returns the name that says: the log is compacted below this offset.
func CleanedMark(offset int64) string { return fmt.Sprintf(cleanedMarkFormat, offset) }

// ParseCleanedMark is the inverse of CleanedMark.
func ParseCleanedMark(name string) (offset int64, ok bool) { return parseMark(name, cleanedMarkFormat) }

// StartMark returns the name that says: the partition's leader has deleted the records below this offset.
func StartMark(offset int64) string { return fmt.Sprintf(startMarkFormat, offset) }

// ParseStartMark is the inverse of StartMark.
func ParseStartMark(name string) (offset int64, ok bool) { return parseMark(name, startMarkFormat) }

func parseMark(name, format string) (offset int64, ok bool) {
	_, err := fmt.Sscanf(name, format, &offset)
	return offset, err == nil && offset >= 0 && name == fmt.Sprintf(format, offset)
}

// GapMark says that the segment at Base follows batches that end at After. If both are equal, it says that
// the segment may skip offsets itself.
type GapMark struct{ After, Base int64 }

// Name returns the name of the mark's file.
func (g GapMark) Name() string { return fmt.Sprintf(gapMarkFormat, g.After, g.Base) }

// ParseGapMark is the inverse of GapMark.Name.
func ParseGapMark(name string) (g GapMark, ok bool) {
	_, err := fmt.Sscanf(name, gapMarkFormat, &g.After, &g.Base)
	return g, err == nil && name == g.Name()
}

// ExpiryMark says that no tombstone below the offset CleanedTo expires before the Unix time NextMs.
type ExpiryMark struct{ CleanedTo, NextMs int64 }

// Name returns the name of the mark's file.
func (e ExpiryMark) Name() string { return fmt.Sprintf(expiryMarkFormat, e.CleanedTo, e.NextMs) }

// ParseExpiryMark is the inverse of ExpiryMark.Name.
func ParseExpiryMark(name string) (e ExpiryMark, ok bool) {
	_, err := fmt.Sscanf(name, expiryMarkFormat, &e.CleanedTo, &e.NextMs)
	return e, err == nil && name == e.Name()
}

// IsMark reports whether name is that of a mark of any kind.
func IsMark(name string) bool {
	_, isPrefix := ParsePrefixMark(name)
	_, isGap := ParseGapMark(name)
	_, isCleaned := ParseCleanedMark(name)
	_, isStart := ParseStartMark(name)
	_, isExpiry := ParseExpiryMark(name)
	return isPrefix || isGap || isCleaned || isStart || isExpiry || name == InSyncMark || name == UnsyncedMark
}
