//go:build interop

package folders

import (
	"bytes"
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// unordered writes records whose timestamps go back and forth, a batch each.
func unordered(t *testing.T, c *servertest.Cluster, topic string) {
	t.Helper()
	cl := client(t, c, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 50 {
		r := &kgo.Record{Value: make([]byte, 2000), Timestamp: now.Add(time.Hour/2 + time.Duration(i*17%50)*time.Second)}
		if err := cl.ProduceSync(deadline(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// batches takes record batches apart.
func batches(t *testing.T, all []byte) (each [][]byte) {
	t.Helper()
	for len(all) > 0 {
		if len(all) < 61 || len(all) < 12+int(binary.BigEndian.Uint32(all[8:])) {
			t.Fatalf("%d bytes are no batch", len(all))
		}
		n := 12 + int(binary.BigEndian.Uint32(all[8:]))
		each, all = append(each, all[:n]), all[n:]
	}
	return each
}

// produceAgain makes a topic with the settings of another one and sends it the batches of that, as their producers did.
func produceAgain(t *testing.T, c *servertest.Cluster, from, to string) {
	t.Helper()
	cl := client(t, c)
	createTopicWith(t, c, to, 1, handed[from])
	waitForLeaders(t, cl, []string{to})
	id := topicID(deadline(t), t, cl, to)
	for _, b := range batches(t, fetchAll(t, c, from, 0)) {
		binary.BigEndian.PutUint64(b, 0)               // base offset
		binary.BigEndian.PutUint32(b[12:], 0xffffffff) // leader epoch
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 10_000
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic, topic.TopicID = to, id
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: b})
		req.Topics = append(req.Topics, topic)
		resp, err := cl.Broker(1).Request(deadline(t), req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			t.Fatalf("produce to %s: %v", to, err)
		}
	}
}

// folder reads the files of a topic's partition, but for that with the topic's id.
func folder(t *testing.T, c *servertest.Cluster, topic string) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(c.Data, topic+"-0", "*"))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, path := range paths {
		if files[filepath.Base(path)], err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	delete(files, "partition.metadata")
	delete(files, "ottla-aborted-counts") // Kafka has no such file
	// Nor has it the marks of a log's prefix.
	maps.DeleteFunc(files, func(name string, content []byte) bool {
		return strings.HasPrefix(name, "ottla-prefix-") && len(content) == 0
	})
	return files
}

// expectFiles: the same batches make the same files, whoever writes them: records, both indexes, producer snapshots, leader epochs.
func expectFiles(t *testing.T, want, got map[string][]byte) {
	t.Helper()
	if a, b := slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got)); !slices.Equal(a, b) || len(a) < 2*4+1 {
		t.Errorf("files:\n%v, and of the same batches\n%v", a, b)
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if a, b := want[name], got[name]; !bytes.Equal(a, b) {
			at := 0
			for at < min(len(a), len(b)) && a[at] == b[at] {
				at++
			}
			t.Errorf("%s has %d bytes, and of the same batches %d; they differ from %d on:\n%x\n%x", name, len(a), len(b), at, a[at:min(at+64, len(a))], b[at:min(at+64, len(b))])
		}
	}
}
