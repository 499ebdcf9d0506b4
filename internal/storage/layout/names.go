package layout

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (tp TopicPartition) String() string { return tp.Topic + "-" + strconv.Itoa(int(tp.Partition)) }

// Compare orders by topic, then partition.
func (tp TopicPartition) Compare(o TopicPartition) int {
	return cmp.Or(strings.Compare(tp.Topic, o.Topic), cmp.Compare(tp.Partition, o.Partition))
}

// Names of files in a log directory.
const (
	MetaPropertiesFile      = "meta.properties"
	CleanShutdownFile       = ".kafka_cleanshutdown"
	LockFile                = ".lock"
	RecoveryPointCheckpoint = "recovery-point-offset-checkpoint"
	HighWatermarkCheckpoint = "replication-offset-checkpoint"
	LogStartCheckpoint      = "log-start-offset-checkpoint"
	CleanerCheckpoint       = "cleaner-offset-checkpoint"
	PartitionMetadataFile   = "partition.metadata"
	LeaderEpochFile         = "leader-epoch-checkpoint"
)

// Suffixes of files in the folder of a partition.
const (
	LogSuffix         = ".log"
	OffsetIndexSuffix = ".index"
	TimeIndexSuffix   = ".timeindex"
	TxnIndexSuffix    = ".txnindex"
	SnapshotSuffix    = ".snapshot"
	DeletedSuffix     = ".deleted"
	CleanedSuffix     = ".cleaned"
	SwapSuffix        = ".swap"
	TruncatedSuffix   = ".truncated" // ours: the copy that takes the place of a segment which somebody reads
)

// CutMark is there while something is being cut off, see markCut. Kafka removes such a file.
const CutMark = "cut" + DeletedSuffix

// Suffixes of folders.
const (
	DeleteDirSuffix = "-delete"
	FutureDirSuffix = "-future"
	StrayDirSuffix  = "-stray"
)

// maxNameLength is the longest name of a file that common file systems take.
const maxNameLength = 255

// OffsetName is the name of a file that begins with, or speaks of, an offset.
func OffsetName(offset int64, suffix string) string { return fmt.Sprintf("%020d%s", offset, suffix) }

// ParseOffsetName is the reverse of offsetName.
func ParseOffsetName(name, suffix string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, err == nil && n >= 0
}

// ParsePartitionDir reads the name of a partition's folder.
func ParsePartitionDir(name string) (TopicPartition, bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 || i == len(name)-1 {
		return TopicPartition{}, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 {
		return TopicPartition{}, false
	}
	return TopicPartition{name[:i], int32(n)}, true
}

// ParseLogDir reads the name of a folder that holds a log: that of a partition, or a copy that is to replace it.
func ParseLogDir(name string) (tp TopicPartition, future, ok bool) {
	if marked, found := strings.CutSuffix(name, FutureDirSuffix); found {
		i := strings.LastIndexByte(marked, '.')
		if i < 0 || i == len(marked)-1 {
			return tp, true, false
		}
		name, future = marked[:i], true
	}
	tp, ok = ParsePartitionDir(name)
	return tp, future, ok
}

// MarkedDir is the name of a partition's folder on its way out, or in: a random id keeps it apart from others. The topic's name is cut
// so that a folder to be deleted has a name that file systems take.
func MarkedDir(tp TopicPartition, id uuid.UUID, suffix string) string {
	tail := fmt.Sprintf("-%d.%x%s", tp.Partition, id[:], suffix)
	topic := tp.Topic
	if suffix == DeleteDirSuffix && len(topic)+len(tail) > maxNameLength {
		topic = topic[:maxNameLength-len(tail)]
	}
	return topic + tail
}

// TopicOfDirectory returns the topic whose log or future log is in a directory of that name.
func TopicOfDirectory(name string) (string, bool) {
	tp, _, ok := ParseLogDir(name)
	return tp.Topic, ok
}

// MetadataDir is the folder of the metadata log, which is not one of the Manager's.
const MetadataDir = "__cluster_metadata-0"

func IsIndexName(name string) bool {
	for _, suffix := range []string{OffsetIndexSuffix, TimeIndexSuffix, TxnIndexSuffix} {
		if _, ok := ParseOffsetName(name, suffix); ok {
			return true
		}
	}
	return false
}

// SavedSuffix ends the name of a copy that was made before bytes were cut off a segment which a torn
// write does not explain for certain. Nothing reads or removes such a file.
const SavedSuffix = ".damaged"
