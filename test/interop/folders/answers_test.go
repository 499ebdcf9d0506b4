//go:build interop

package folders

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

// The topics of the handover, with their settings.
var handed = map[string]map[string]string{
	"rolled":    {"segment.bytes": "1048576", "index.interval.bytes": "6000"}, // several segments, all codecs
	"deleted":   {"segment.bytes": "1048576"},                                 // records deleted up to the middle of a batch
	"compacted": {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0.01"},
	"settled":   nil, // transactions, committed and aborted; only Kafka can be asked for them
}

// now is the time that the timestamps of some records are made from: the compacted ones are an hour older, some are half an hour ahead.
var now = time.Now()

// What one server wrote the other one knows by every query, and then the first one again, byte by byte, without reading logs again.
func TestTheSameAnswers(t *testing.T) {
	for _, sides := range [][3]side{{kafka, ours, kafka}, {ours, kafka, ours}} {
		t.Run(fmt.Sprintf("%s-%s-%s", sides[0].name, sides[1].name, sides[2].name), func(t *testing.T) {
			c, s, topics, want := written(t, sides[0])
			s.Stop(t)
			files := folder(t, c, "rolled")
			s = sides[1].start(c, t)
			expectAnswers(t, c, sides[1], topics, want)
			expectNoRepair(t, sides[1], s.Log())
			produceAgain(t, c, "rolled", "again")
			s.Stop(t)
			expectFiles(t, files, folder(t, c, "again"))
			s = sides[2].start(c, t)
			expectAnswers(t, c, sides[2], topics, want)
			expectNoRepair(t, sides[2], s.Log())
			s.Stop(t)
		})
	}
}

// What one server had when it was killed the other one recovers, up to the same answers.
func TestTheSameAnswersAfterKill(t *testing.T) {
	for _, sides := range [][2]side{{kafka, ours}, {ours, kafka}} {
		t.Run(sides[0].name+"-"+sides[1].name, func(t *testing.T) {
			c, s, topics, want := written(t, sides[0])
			s.Kill()
			s = sides[1].start(c, t)
			expectAnswers(t, c, sides[1], topics, want)
			if !uncleanStart.MatchString(s.Log()) {
				t.Errorf("%s does not say that the folder was not left in order", sides[1].name)
			}
			s.Stop(t)
		})
	}
}

// written is a cluster with a server that has filled the topics, and what that answers about them.
func written(t *testing.T, first side) (c *servertest.Cluster, s *servertest.Server, topics, want []string) {
	t.Helper()
	c = servertest.New(t, "log.cleaner.backoff.ms=100", "log.cleaner.dedupe.buffer.size=4194304", "transaction.state.log.num.partitions=1",
		"log.flush.start.offset.checkpoint.interval.ms=200", "log.initial.task.delay.ms=200", // else a kill takes the deletion of records back
		"broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500")
	first.format(c, t)
	s = first.start(c, t)
	topics = []string{"compacted", "deleted", "rolled"}
	if first.name == kafka.name {
		topics = append(topics, "settled")
	}
	write(t, c, topics)
	c.Set(t, "log.cleaner.enable=false") // what is clean stays as it is
	return c, s, topics, answers(t, c, topics)
}

func expectAnswers(t *testing.T, c *servertest.Cluster, s side, topics, want []string) {
	t.Helper()
	if diff := cmp.Diff(want, answers(t, c, topics)); diff != "" {
		t.Errorf("%s answers otherwise (-before +after):\n%s", s.name, diff)
	}
}

// repairs are what either server says when it does not trust a file.
var repairs = regexp.MustCompile(`(?i).*(recovering unflushed|corrupt|rebuilding producer state from offset [^ ]* to|could not find offset index|found an? orphaned|unreadable|damaged|rebuilding the indexes|during recovery|since no clean shutdown|unclean shutdown).*`)

// How Kafka and Ottla report whether they found the clean-shutdown marker.
var (
	uncleanStart = regexp.MustCompile(`since no clean shutdown file was found|Recovering logs after an unclean shutdown`)
	cleanStart   = regexp.MustCompile(`since clean shutdown file was found|Loaded logs .*recoveredDirs=0`)
)

func expectNoRepair(t *testing.T, s side, log string) {
	t.Helper()
	lines := slices.DeleteFunc(repairs.FindAllString(log, -1), func(line string) bool {
		return strings.Contains(line, "__cluster_metadata") // which both read at each start
	})
	if len(lines) > 0 {
		t.Errorf("%s does not trust what it was given:\n%s", s.name, strings.Join(lines, "\n"))
	}
	if !cleanStart.MatchString(log) {
		t.Errorf("%s does not say that the folder was left in order", s.name)
	}
}

// write fills the topics.
func write(t *testing.T, c *servertest.Cluster, topics []string) {
	t.Helper()
	cl := client(t, c)
	for _, name := range topics {
		createTopicWith(t, c, name, 1, handed[name])
	}
	for _, codec := range codecs {
		produce(t, c, "rolled", codec, 1000)
	}
	produce(t, c, "rolled", "none", 30_000)
	unordered(t, c, "rolled")
	produce(t, c, "deleted", "none", 500)
	del := kmsg.NewPtrDeleteRecordsRequest()
	dt := kmsg.NewDeleteRecordsRequestTopic()
	dt.Topic = "deleted"
	dt.Partitions = append(dt.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: 0, Offset: 123})
	del.Topics, del.TimeoutMillis = append(del.Topics, dt), 10_000
	if resp, err := del.RequestWith(deadline(t), cl); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("delete records: %v %+v", err, resp)
	}
	compacting := client(t, c, kgo.DefaultProduceTopic("compacted"))
	begin := now.Add(-time.Hour)
	for i := range 60 {
		r := &kgo.Record{Key: fmt.Appendf(nil, "key-%d", i%7), Value: fmt.Appendf(nil, "value-%d", i), Timestamp: begin.Add(time.Duration(i) * time.Second)}
		if err := compacting.ProduceSync(deadline(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the last value of each key, and the segment that is written to", func() bool {
		return len(batches(t, fetchAll(t, c, "compacted", 0))) == 7+1
	})
	eventually(t, "the start of the log in its checkpoint", func() bool {
		text, err := os.ReadFile(filepath.Join(c.Data, "log-start-offset-checkpoint"))
		return err == nil && strings.Contains(string(text), "deleted 0 123\n")
	})
	if slices.Contains(topics, "settled") {
		settle(t, c)
	}
}

// eventually waits for what a server does by itself.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	poll.Until(t, time.Minute, what, done)
}

// settle writes transactions.
func settle(t *testing.T, c *servertest.Cluster) {
	t.Helper()
	cl := client(t, c, kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("settled"))
	for i := range 10 {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for j := range 5 {
			if err := cl.ProduceSync(deadline(t), kgo.StringRecord(fmt.Sprint(i, j))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := cl.EndTransaction(deadline(t), kgo.TransactionEndTry(i%3 != 0)); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the last marker", func() bool { return listOffset(t, cl, "settled", 0, -1) == listOffset(t, cl, "settled", 1, -1) })
}

// answers are what a server says about the topics, a line a question.
func answers(t *testing.T, c *servertest.Cluster, topics []string) (lines []string) {
	t.Helper()
	cl := client(t, c)
	waitForLeaders(t, cl, topics)
	for _, topic := range topics {
		for _, isolation := range []int8{0, 1} {
			all := fetchAll(t, c, topic, isolation)
			lines = append(lines, fmt.Sprintf("%s isolation %d: %d bytes, %x", topic, isolation, len(all), sha256.Sum256(all)))
			for _, at := range []int64{-1, -2, -3, -4, -5, 0, now.Add(-time.Hour + 30*time.Second).UnixMilli(), now.Add(time.Hour/2 + 20*time.Second).UnixMilli()} {
				lines = append(lines, fmt.Sprintf("%s isolation %d at %d: %s", topic, isolation, at, listOffset(t, cl, topic, isolation, at)))
			}
		}
		ask := kmsg.NewPtrOffsetForLeaderEpochRequest() // of the epoch in which everything was written
		rt := kmsg.NewOffsetForLeaderEpochRequestTopic()
		rp := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		rp.LeaderEpoch = 0
		rt.Topic, rt.Partitions = topic, append(rt.Partitions, rp)
		ask.ReplicaID, ask.Topics = -1, append(ask.Topics, rt)
		ended, err := ask.RequestWith(deadline(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		p := ended.Topics[0].Partitions[0]
		lines = append(lines, fmt.Sprintf("%s epoch 0: error %d, ends at %d", topic, p.ErrorCode, p.EndOffset))
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: []int32{0}})
		resp, err := req.RequestWith(deadline(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
			lines = append(lines, fmt.Sprintf("%s producer %+v", topic, p))
		}
	}
	slices.Sort(lines)
	return lines
}

// waitForLeaders waits until the server answers for the partitions: it says that it serves, and that they have a leader, before it leads them.
func waitForLeaders(t *testing.T, cl *kgo.Client, topics []string) {
	t.Helper()
	for _, topic := range topics {
		eventually(t, "a leader of "+topic, func() bool {
			resp, err := cl.Broker(1).Request(deadline(t), offsetRequest(topic, 0, -1))
			return err == nil && resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode == 0
		})
	}
}

func offsetRequest(topic string, isolation int8, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	lt := kmsg.NewListOffsetsRequestTopic()
	lp := kmsg.NewListOffsetsRequestTopicPartition()
	lp.Timestamp, lp.CurrentLeaderEpoch = timestamp, -1
	lt.Topic, lt.Partitions = topic, append(lt.Partitions, lp)
	req.ReplicaID, req.IsolationLevel, req.Topics = -1, isolation, append(req.Topics, lt)
	return req
}

// listOffset is one answer of ListOffsets. That of the end has the epoch of the leader, which is another each time.
func listOffset(t *testing.T, cl *kgo.Client, topic string, isolation int8, timestamp int64) string {
	t.Helper()
	resp, err := offsetRequest(topic, isolation, timestamp).RequestWith(deadline(t), cl)
	if err != nil {
		t.Fatal(err)
	}
	p := resp.Topics[0].Partitions[0]
	text := fmt.Sprintf("error %d, offset %d, timestamp %d", p.ErrorCode, p.Offset, p.Timestamp)
	if timestamp != -1 {
		text += fmt.Sprintf(", epoch %d", p.LeaderEpoch)
	}
	return text
}

// fetchAll reads the batches of a partition as they are, with the aborted transactions of each answer behind them.
func fetchAll(t *testing.T, c *servertest.Cluster, topic string, isolation int8) (all []byte) {
	t.Helper()
	cl := client(t, c)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	id := topicID(ctx, t, cl, topic)
	var start, end int64
	if _, err := fmt.Sscanf(listOffset(t, cl, topic, isolation, -2), "error 0, offset %d,", &start); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(listOffset(t, cl, topic, isolation, -1), "error 0, offset %d,", &end); err != nil {
		t.Fatal(err)
	}
	for at := start; at < end; {
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.IsolationLevel, req.MaxBytes, req.SessionEpoch = -1, isolation, 50<<20, -1
		ft := kmsg.NewFetchRequestTopic()
		ft.Topic, ft.TopicID = topic, id
		fp := kmsg.NewFetchRequestTopicPartition()
		fp.FetchOffset, fp.PartitionMaxBytes, fp.CurrentLeaderEpoch = at, 50<<20, -1
		ft.Partitions = append(ft.Partitions, fp)
		req.Topics = append(req.Topics, ft)
		resp, err := cl.Broker(1).Request(ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		next := at
		for _, b := range batches(t, p.RecordBatches) {
			next = int64(binary.BigEndian.Uint64(b)) + int64(binary.BigEndian.Uint32(b[23:])) + 1
		}
		if p.ErrorCode != 0 || next == at {
			t.Fatalf("%s: fetch at %d of %d: error %d, %d bytes", topic, at, end, p.ErrorCode, len(p.RecordBatches))
		}
		all, at = append(all, p.RecordBatches...), next
		if isolation == 1 {
			all = fmt.Appendf(all, "%+v", p.AbortedTransactions)
		}
	}
	return all
}

func topicID(ctx context.Context, t *testing.T, cl *kgo.Client, topic string) [16]byte {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	mt := kmsg.NewMetadataRequestTopic()
	mt.Topic = &topic
	req.Topics = append(req.Topics, mt)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].TopicID
}
