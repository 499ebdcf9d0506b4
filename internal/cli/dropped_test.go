package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// queues is a cluster on which the user shop may use the group workers and the topic jobs, and ann may only describe that group.
type queues struct {
	*ottlatest.Cluster
	t                    *testing.T
	asAdmin, asShop, ann string // flags
}

func newQueues(t *testing.T, options ...ottlatest.Option) queues {
	c := ottlatest.Start(t, append(options, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Topic("jobs", 2), ottlatest.Topic("secret", 1),
		ottlatest.Setting("share.coordinator.state.topic.num.partitions", "1"), ottlatest.Setting("offsets.topic.num.partitions", "1"),
		ottlatest.User("shop", "pw"), ottlatest.User("ann", "pw"), ottlatest.Allow("ann", "Describe", ottlatest.OnGroup("workers")),
		ottlatest.Allow("shop", "Read", ottlatest.OnGroup("workers")), ottlatest.Allow("shop", "All", ottlatest.OnTopic("jobs")),
		ottlatest.User("writer", "pw"), ottlatest.Allow("writer", "Write", ottlatest.OnTopic("*")),
		ottlatest.User("root", "pw"), ottlatest.Allow("root", "All", ottlatest.OnCluster()), ottlatest.Allow("root", "All", ottlatest.OnTopic("*")),
		ottlatest.Allow("root", "All", ottlatest.OnGroup("*")))...)
	as := func(user string) string {
		return " -b " + c.BootstrapServers() + " --command-config " + loginFile(t, user, "pw")
	}
	return queues{c, t, as("root"), as("shop"), as("ann")}
}

func (q queues) configure(group, settings string) {
	requireResult(q.t, "configs --alter --group "+group+" --add-config "+settings+q.asAdmin, 0, "")
}

func (q queues) add(topic string, partition int32, values ...string) {
	client := newClient(q.t, q.Cluster, loggedInAs("root", "pw"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	for _, v := range values {
		headers := []kgo.RecordHeader{{Key: "trace", Value: []byte(v)}, {Key: "empty"}}
		needs(q.t, client.ProduceSync(q.t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v), Headers: headers}).FirstErr())
	}
}

// work releases the jobs whose value starts with "bad", and accepts the others, until the result is called.
func (q queues) work(group string, topics ...string) (stop func()) {
	q.configure(group, "share.auto.offset.reset=earliest,share.delivery.count.limit=2")
	client := newClient(q.t, q.Cluster, loggedInAs("root", "pw"), kgo.ShareGroup(group), kgo.ConsumeTopics(topics...))
	ctx, cancel := context.WithCancel(q.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			for _, r := range client.PollFetches(ctx).Records() {
				r.Ack(map[bool]kgo.AckStatus{true: kgo.AckRelease, false: kgo.AckAccept}[strings.HasPrefix(string(r.Value), "bad")])
			}
		}
	}()
	stop = func() {
		cancel()
		<-done
		client.Close()
	}
	q.t.Cleanup(stop)
	return stop
}

func jobLine(topic string, partition, offset int, value string) string {
	return fmt.Sprintf(`\{"topic":%q,"partition":%d,"offset":%d,"key":null,"value":%q,"headers":\[\{"key":"trace","value":%[4]q\},\{"key":"empty","value":null\}\]\}\n`,
		topic, partition, offset, value)
}

func TestDroppedJobsOfTheInternalTopic(t *testing.T) {
	t.Parallel()
	q := newQueues(t)
	const dropped = "share-groups --dropped --group workers"
	awaitResult(t, dropped+q.asShop, 1, `\Afound no letters, and no share group "workers"`)
	q.add("jobs", 0, "good", "bad1", "good", "bad2")
	q.add("jobs", 1, "bad3")
	q.add("secret", 0, "bad4")
	q.work("others", "jobs")
	stop := q.work("workers", "jobs", "secret")
	own := jobLine("jobs", 0, 1, "bad1") + jobLine("jobs", 0, 3, "bad2") + jobLine("jobs", 1, 0, "bad3")
	awaitResult(t, dropped+q.asAdmin, 0, `\A`+own+jobLine("secret", 0, 0, "bad4")+`\z`)
	expectResult(t, "ottla "+dropped+q.asShop, 0, `\A`+own+`Warning: left out 1 letter about topics that this user may not read.\n\z`)
	expectResult(t, "ottla "+dropped+q.ann, 0, `\AWarning: left out 4 letters`)
	expectResult(t, "ottla "+dropped+" --topic jbos"+q.asAdmin, 1, `\Afound no letters about topic "jbos", and it does not exist`)
	expectResult(t, "ottla "+dropped+" --topic secret"+q.asShop, 1, `cannot read the jobs of topic "secret".*needs Read`)
	expectResult(t, "ottla share-groups --dropped --group others"+q.asShop, 1, `\Acannot read.*needs Describe on the group`)
	expectResult(t, "ottla console-consumer --topic __share_dead_letters --partition 0 --from-beginning --exit-at-end"+q.asShop, 1, `AUTHORIZATION|authoriz`)

	anyTopic := newClient(t, q.Cluster, loggedInAs("writer", "pw"), kgo.ClientID("__admin_client"))
	if err := anyTopic.ProduceSync(t.Context(), &kgo.Record{Topic: "__share_dead_letters"}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a user who may write all topics writes a letter: %v", err)
	}

	position := filepath.Join(t.TempDir(), "position")
	onlyNew := dropped + " --topic jobs --position-file " + position + q.asShop
	requireResult(t, "acls --add --allow-principal User:ann --operation Describe --topic jobs"+q.asAdmin, 0, "")
	awaitResult(t, "topics --list"+q.ann, 0, "jobs")
	expectResult(t, "ottla "+dropped+" --topic jobs --position-file "+position+q.ann, 1, `needs Read on it\n\S+ is unchanged`)
	expectResult(t, "ottla "+dropped+" --position-file "+position+q.asShop, 1, `left out 1 letter.*with --topic\n\S+ is unchanged`)
	expectResult(t, "ottla "+onlyNew, 0, `\A`+own+`\z`)
	expectResult(t, "ottla "+onlyNew, 0, `\A\z`)
	q.add("jobs", 1, "bad5")
	awaitResult(t, onlyNew, 0, `\A`+jobLine("jobs", 1, 1, "bad5")+`\z`)
	expectResult(t, "ottla "+dropped+" --position-file "+position+q.asShop, 1, `\A\S+ was written for another --group or --topic`)
	needs(t, os.WriteFile(position, []byte("notes"), 0o600))
	expectResult(t, "ottla "+onlyNew, 1, `\A\S+ is no position file`)

	stop()
	plan := settingsFile(t, `{"version":1,"partitions":[{"topic":"jobs","partition":0,"offset":2}]}`)
	requireResult(t, "delete-records --offset-json-file "+plan+q.asAdmin, 0, "")
	expectResult(t, "ottla "+dropped+" --topic jobs"+q.asShop, 1, `\A`+jobLine("jobs", 0, 3, "bad2")+`.*cannot print 1 job of jobs-0: retention.*offsets 1\n\z`)
	requireResult(t, "topics --delete --topic secret"+q.asAdmin, 0, "")
	requireResult(t, "topics --create --topic secret"+q.asAdmin, 0, "")
	q.add("secret", 0, "another job")
	awaitResult(t, dropped+" --topic secret"+q.asAdmin, 1, `\AWarning: cannot print 1 job of secret-0: the topic was deleted and created again`)

	for _, flags := range []string{"--all-groups", "--group b", "--execute", "--to-earliest", "--topic jobs:0", "--json"} {
		if code, out, _ := typed(t, "ottla "+dropped+" "+flags+q.asAdmin); code == 0 || out != "" {
			t.Errorf("%s: exit code %d, and %q", flags, code, out)
		}
	}
}

func TestDroppedJobsOfTheGroupsOwnTopic(t *testing.T) {
	t.Parallel()
	q := newQueues(t)
	expectResult(t, "ottla configs --alter --group workers --add-config errors.deadletterqueue.topic.name=dlq.a/b"+q.asAdmin, 1, "cannot name a topic")
	q.configure("workers", "errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable=true")
	q.add("jobs", 0, "bad1", "good")
	q.work("workers", "jobs")
	awaitResult(t, "health"+q.asAdmin, 1, `A share group cannot write the dead letters.*group "workers": jobs-0: 1 letter cannot be written: topic dlq.jobs does not exist`)
	requireResult(t, "topics --create --topic dlq.jobs --config errors.deadletterqueue.group.enable=true"+q.asAdmin, 0, "")
	const dropped = "share-groups --dropped --group workers"
	awaitResult(t, dropped+q.asAdmin, 0, `\A`+jobLine("jobs", 0, 0, "bad1")+`\z`)
	awaitResult(t, "health"+q.asAdmin, 0, `\AHealthy`)
	expectResult(t, "ottla "+dropped+q.asShop, 1, "this user needs Read on topic dlq.jobs")

	q.configure("workers", "errors.deadletterqueue.copy.record.enable=false")
	awaitResult(t, "configs --describe --group workers"+q.asAdmin, 0, "copy.record.enable=false")
	q.add("jobs", 0, "bad2")
	awaitResult(t, dropped+q.asAdmin, 0, `\A`+jobLine("jobs", 0, 0, "bad1")+jobLine("jobs", 0, 2, "bad2")+`\z`)
	requireResult(t, "topics --delete --topic jobs"+q.asAdmin, 0, "")
	awaitResult(t, dropped+q.asAdmin, 1, `\A`+jobLine("jobs", 0, 0, "bad1")+`Warning: cannot print 1 job of jobs-0: the topic was deleted`)
}
