package tiered_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A directory cannot have the longest topic name in a file name beside the topic id. A bucket can, and keeps it whole.
func TestLongestTopicName(t *testing.T) {
	for name, c := range map[string]struct {
		seed    int
		isWhole bool
	}{"directory": {1, false}, "bucket": {2, true}} {
		t.Run(name, func(t *testing.T) {
			playTiered(t, c.seed, nil, func(r *tierRun) {
				r.Must(r.CreateTopic(LongestTopic, 1, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "local.retention.bytes=1"))
				var leader *Member
				r.Await("the topic has a leader", func() bool {
					leader, _, _ = LeaderReplica(r.Cluster, LongestTopic, 0)
					return leader != nil && OnlineReplica(leader, LongestTopic) != nil
				})
				value := bytes.Repeat([]byte("v"), 1500)
				for range 3 {
					b := record.NewBuilder(0, record.None)
					b.Append(r.Client.Now().UnixMilli(), nil, value)
					batch, err := b.Build()
					r.Must(err)
					_, err = r.Request(leader, ProduceTo(LongestTopic, batch), 9)
					r.Must(err)
				}
				r.Await("the first record is only remote", func() bool { return OnlineReplica(leader, LongestTopic).Log().IsRemote(0) })
				resp, err := r.Request(leader, FetchRequest(LongestTopic, 0, 0), 12)
				r.Must(err)
				part := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
				r.Must(kerr.FromCode(part.ErrorCode))
				r.Expect(bytes.Contains(part.Records, value), "the remote record is not served")
				for key := range r.Bucket().Objects {
					r.Expect(strings.Contains(key, LongestTopic) == c.isWhole, "an object has the key %s", key)
				}
				_, err = r.Request(leader, &protocol.DeleteTopicsRequest{TopicNames: []string{LongestTopic}, TimeoutMs: 3000}, 5)
				r.Must(err)
				r.Await("the objects are deleted", func() bool { return len(r.Bucket().Objects) == 0 })
			})
		})
	}
}
