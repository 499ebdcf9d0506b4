package archive

import (
	"fmt"
	"regexp"
	"strconv"
)

// The prefixes of the object keys.
const (
	CheckpointPrefix = "checkpoints/"
	SparePrefix      = "spares/"
	DataPrefix       = "data/"
	HorizonPrefix    = "horizons/"
	KeptPrefix       = "kept/"
	HoldPrefix       = "holds/"
)

// probeKey is the object that a writer tries to overwrite.
const probeKey = "probe"

// maxNumber lasts 3,000 years at ten checkpoints a second.
const maxNumber = 999_999_999_999

// NumberedKey returns the key of a checkpoint, a spare or a marker. Higher numbers sort first, so the
// newest is the first entry of a listing.
func NumberedKey(prefix string, number int64) string {
	return fmt.Sprintf("%s%012d-%d", prefix, maxNumber-number, number)
}

// KeyNumber undoes NumberedKey.
func KeyNumber(prefix, key string) (int64, bool) {
	number, err := strconv.ParseInt(key[min(len(prefix)+13, len(key)):], 10, 64)
	return number, err == nil && number > 0 && number <= maxNumber && key == NumberedKey(prefix, number)
}

// DataKey returns the key of a data object that a writer uploads for a checkpoint.
func DataKey(number int64, writer string, serial int) string {
	return fmt.Sprintf("%s%s-%d", DataKeyPrefix(number), writer, serial)
}

// DataKeyPrefix begins the keys of all data objects that were uploaded for a checkpoint.
func DataKeyPrefix(number int64) string { return fmt.Sprintf("%s%012d-", DataPrefix, number) }

var (
	dataKey = regexp.MustCompile(`^data/(\d{12})-[0-9a-f]{16}-\d+$`)
	holdKey = regexp.MustCompile(`^holds/(\d{12})-(\d{1,18})-[0-9a-f]{16}$`)
)

// DataNumber returns the number of the only checkpoint that may name a data object.
func DataNumber(key string) (int64, bool) {
	m := dataKey.FindStringSubmatch(key)
	if m == nil {
		return 0, false
	}
	number, err := strconv.ParseInt(m[1], 10, 64)
	return number, err == nil
}

// Hold keeps a checkpoint from expiring while it is restored.
type Hold struct {
	Number  int64
	UntilMs int64
	Owner   string
}

// Key returns the key of the hold's object, which holds all that there is to know.
func (h Hold) Key() string {
	return fmt.Sprintf("%s%012d-%d-%s", HoldPrefix, h.Number, h.UntilMs, h.Owner)
}

// ParseHold undoes Hold.Key.
func ParseHold(key string) (h Hold, ok bool) {
	m := holdKey.FindStringSubmatch(key)
	if m == nil {
		return h, false
	}
	h.Number, _ = strconv.ParseInt(m[1], 10, 64) // the pattern bounds both numbers
	h.UntilMs, _ = strconv.ParseInt(m[2], 10, 64)
	h.Owner = key[len(key)-16:]
	return h, true
}

// Owner returns the name of a writer or of a hold's owner.
func Owner(random uint64) string { return fmt.Sprintf("%016x", random) }
