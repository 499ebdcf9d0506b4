package console

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestARecordThatIsDeletedDuringAPauseFailsItsPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("t", 1))
		c.Produce("t", ottlatest.Record{}, ottlatest.Record{}, ottlatest.Record{})
		ctx := admin.WithDialer(t.Context(), c.DialContext)
		client, err := admin.New(&command.Streams{Err: io.Discard}, c.BootstrapServers(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		tp := storage.TopicPartition{Topic: "t"}
		e := &ends{
			client: client, watch: newFetchWatch(), failed: admin.Offsets{}, probed: map[storage.TopicPartition]probe{tp: {offset: 1, hasRecord: true}},
			limits: map[storage.TopicPartition]int64{tp: 3}, next: map[storage.TopicPartition]int64{tp: 1},
		}
		for i, want := range []string{"stopped before its end", "offset 1 was deleted"} {
			cut := kmsg.DeleteRecordsRequestTopic{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(i + 1)}}}
			req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{cut}}
			if _, err := req.RequestWith(ctx, client); err != nil {
				t.Fatal(err)
			}
			e.skipGaps(ctx)
			if err := e.shortfall(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with the log starting at %d: want %q, got %v", i+1, want, err)
			}
		}
	})
}
