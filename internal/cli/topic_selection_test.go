package cli

import (
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestADeletionTakesOnlyTheTopicsThatWereMeant(t *testing.T) {
	t.Parallel()
	r := ruledCluster{t: t, c: ottlatest.Start(t)}
	for _, name := range []string{"scratch-a.b", "scratch-a-b", "__consumer_offsets", "__remote_log_metadata"} {
		r.expect("ottla topics --create --topic "+name, "Created topic")
	}
	r.expect("ottla topics --delete --topic scratch-a.b", "")
	r.expect("ottla topics --list --topic scratch.*", "scratch-a-b\n")
	r.expect("ottla topics --describe --topic scratch-a.b", "does not exist")
	r.expect("ottla topics --alter --partitions 2 --topic .*", "left out __consumer_offsets, __remote_log_metadata")
	r.expect("ottla topics --describe --topic scratch-a-b", "PartitionCount: 2")
	r.expect("ottla topics --delete --topic .*", "left out __consumer_offsets, __remote_log_metadata")
	r.expect("ottla topics --delete --topic __.*", "matches only")
	r.expect("ottla topics --list", "__consumer_offsets\n__remote_log_metadata\n")
	r.expect("ottla topics --delete --topic __remote_log_metadata,scratch.*", "")
	r.expect("ottla topics --describe --topic __remote_log_metadata", "does not exist")
}
