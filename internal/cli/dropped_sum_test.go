package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// droppedJobs is a group that drops the jobs whose value starts with "bad". Each such value names its place.
type droppedJobs struct {
	queues
	producer *kgo.Client
	ends     map[string]int  // by topic and partition
	unseen   map[string]bool // the bad jobs that no run with the position file has printed
	position string
}

// TestEachDroppedJobIsPrintedOnce has more letters than fit into a page, and more jobs than fit into a fetch. Runs with one
// position file must together print each job once, although some of them fail.
func TestEachDroppedJobIsPrintedOnce(t *testing.T) {
	t.Parallel()
	const ownTopic = "errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable="
	for name, c := range map[string]struct {
		settings   string
		jobs       int
		readTopics []string
	}{
		"the internal topic": {"", 7000, []string{"jobs", "secret"}}, // a page has 5,000 runs of offsets
		"pointers":           {ownTopic + "false", 100, []string{"dlq.jobs", "jobs", "secret"}},
		"copies":             {ownTopic + "true", 100, []string{"dlq.jobs"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDroppedJobs(t, c.settings)
			d.add("secret", 0, 10)
			d.awaitLetters()
			d.add("jobs", 0, c.jobs)
			d.add("jobs", 1, c.jobs+5)
			d.awaitLetters()
			d.add("secret", 0, 10)
			d.awaitLetters()
			if c.settings == "" {
				_, _, errs := typed(t, "ottla share-groups --dropped --group workers"+d.asShop)
				if !strings.Contains(errs, "left out 12 letters") {
					t.Fatalf("12 letters are hidden from the user, who is told %q", errs)
				}
			}
			for _, topic := range c.readTopics {
				fault := d.Inject(ottlatest.Fault{API: "Fetch", Topic: topic, Error: "UNKNOWN_SERVER_ERROR"})
				if code, _, errs := d.dropped(d.position); code != 1 || !strings.Contains(errs, "is unchanged") {
					t.Fatalf("while %s cannot be read, the exit code is %d: %s", topic, code, errs)
				}
				fault.Remove()
			}
			d.expectUnseen()
			d.expectUnseen()
			d.add("jobs", 0, 20)
			d.add("jobs", 1, 5)
			d.awaitLetters()
			d.expectUnseen()
		})
	}
}

func newDroppedJobs(t *testing.T, settings string) *droppedJobs {
	q := newQueues(t, ottlatest.TopicWith("dlq.jobs", 2, map[string]string{"errors.deadletterqueue.group.enable": "true"}))
	q.configure("workers", strings.TrimSuffix("share.auto.offset.reset=earliest,share.delivery.count.limit=2,"+settings, ","))
	for _, broker := range q.Addrs() {
		awaitResult(t, "configs --describe --group workers"+strings.Replace(q.asAdmin, q.BootstrapServers(), broker, 1), 0, "earliest")
	}
	q.work("workers", "jobs", "secret")
	return &droppedJobs{
		queues: q, ends: map[string]int{}, unseen: map[string]bool{}, position: " --position-file " + filepath.Join(t.TempDir(), "position"),
		producer: newClient(t, q.Cluster, loggedInAs("root", "pw"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())),
	}
}

// add writes jobs of which three in five are bad. Of 100 or more, some good ones in a row fill two fetches.
func (d *droppedJobs) add(topic string, partition int32, count int) {
	key := fmt.Sprint(topic, "-", partition)
	var records []*kgo.Record
	for i := range count {
		value := "good"
		switch {
		case i >= 50 && i < 55:
			value += strings.Repeat(".", 500_000)
		case i%5 != 2 && i%5 != 4:
			value = fmt.Sprint("bad ", key, "@", d.ends[key]+i)
			d.unseen[value] = true
		}
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	d.ends[key] += count
	needs(d.t, d.producer.ProduceSync(d.t.Context(), records...).FirstErr())
}

func (d *droppedJobs) dropped(flags string) (code int, stdout, stderr string) {
	return typed(d.t, "ottla share-groups --dropped --group workers"+flags+d.asAdmin)
}

// awaitLetters asks the group, because the command under test cannot tell when it has all.
func (d *droppedJobs) awaitLetters() {
	for key, end := range d.ends {
		topic, partition, _ := strings.Cut(key, "-")
		awaitResult(d.t, "share-groups --describe --group workers"+d.asAdmin, 0, fmt.Sprintf(`workers +%s +%s +%d +0\b`, topic, partition, end))
	}
}

func (d *droppedJobs) expectUnseen() {
	d.t.Helper()
	code, out, errs := d.dropped(d.position)
	if code != 0 {
		d.t.Fatalf("exit code %d: %s", code, errs)
	}
	for line := range strings.Lines(out) {
		var job struct{ Value string }
		needs(d.t, json.Unmarshal([]byte(line), &job))
		if !d.unseen[job.Value] {
			d.t.Fatalf("this job was not dropped, or is printed twice: %.100s", line)
		}
		delete(d.unseen, job.Value)
	}
	if len(d.unseen) > 0 {
		d.t.Fatalf("%d dropped jobs are not printed, such as %q", len(d.unseen), slices.Sorted(maps.Keys(d.unseen))[0])
	}
}
