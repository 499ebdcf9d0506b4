package console

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestPages(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 3})
	v := openConsole(t, c, "127.0.0.1:0")
	shop.Run(t, c.BootstrapServers())
	shop.CreateTopic(t, shop.Client(t, c.BootstrapServers()), "orders.json", 1)
	escaped := html.EscapeString(shop.Markup)
	for path, texts := range map[string][]string{
		"/":                           {"Healthy: controller 1 leads 1 of 1 voter; 3 of 3 brokers serving", "topic reviews was created"},
		"/problems":                   {"No problems"},
		"/quorum":                     {"Controller 1 elected", "observer"},
		"/metadata-log?topic=ord":     {"topic orders: min.insync.replicas = 2", "orders-2 was created", "Committed below offset"},
		"/metadata-log?to=0":          {"controller 1 leads epoch 1"},
		"/metadata-log?to=2000-01-01": {"No committed record"},
		"/metadata-log?to=2999-01-01&broker=2&type=RegisterBroker": {"broker 2 registered"},
		"/brokers":                  {"of session left", `title="RUNNING" aria-current`},
		"/brokers/2":                {"broker-2/data", "kgo", "STATIC_BROKER_CONFIG", "From broker"},
		"/topics?q=pay":             {"1 topic<", "payments"},
		"/topics/payments":          {"open from offset 0"},
		"/topics/orders.json":       {"<h2>Partitions"},
		"/topics/stock.json":        {`"Name":"cleanup.policy","Value":"compact","Source":"DYNAMIC_TOPIC_CONFIG"`},
		"/topics/payments/0.json":   {`"Role":"in sync","Move":"","Trouble":"","LogEnd":5,"Lag":0`, `"LastStable":0`, `{"Epoch":0,"Start":0,"End":5}`},
		"/topics/payments/0":        {"high watermark", "payments-0 was created"},
		"/topics/reviews/0/records": {escaped, "00 ff 00 ff", "binary, truncated, 1,000 bytes", "€…", ">truncated, 900,000 bytes"},
		"/groups":                   {escaped, "billing", "3 groups"},
		"/groups.json?q=audit":      {`"Lag":3`},
		"/group.json?id=audit":      {`"Offset":2,"LogStart":0,"End":5,"Lag":3,"Waited":{"AtLeast":`},
		"/transactions?open=on":     {"checkout", "Ongoing", "payments: 0", "payments-0"},
		"/lab":                      {"Broker 3", "freeze"},
		"/group?id=" + url.QueryEscape(shop.Markup):           {escaped, "reviews: 0", "--group GROUP"},
		"/topics?q=" + url.QueryEscape(shop.Markup):           {escaped},
		"/metadata-log?topic=" + url.QueryEscape(shop.Markup): {escaped},
	} {
		if body := v.await(path, texts...); strings.Contains(body, "<img src=x") || strings.Contains(body, "<script>") || len(body) > 200_000 {
			t.Errorf("%s has markup of a client, or is too large with %d bytes", path, len(body))
		}
	}
	tool(t, c, "configs", "--alter", "--broker-defaults", "--add-config", "ottla.topic.protected.regex=pay.*")
	v.await("/topics/payments", `regex=pay.*">protected<`)
	v.await("/topics/orders", "not protected", `href="/group?id=billing"`)
	v.await("/topics/orders?format=json", `"ID":"billing","Address":"127.0.0.1","Does":"reads"`, `"ID":"kgo","Address":"127.0.0.1","Does":"writes"`)
	// A time names its whole minute, in which the controller's first record lies.
	first := data[struct{ Committed []struct{ Time int64 } }](v, "/metadata-log.json?to=0").Committed[0]
	minute := url.QueryEscape(time.UnixMilli(first.Time).UTC().Format("2006-01-02 15:04"))
	v.await("/metadata-log?type=LeaderChange&from="+minute+"&to="+minute, "controller 1 leads epoch 1")
	v.refuses(http.StatusBadRequest, "/metadata-log?broker=-2", `name="broker" value="-2"`)
	for _, path := range []string{"/nothing", "/brokers/9", "/brokers/x", "/topics/none", "/topics/orders/3", "/topics/orders/-1", "/group?id=none"} {
		v.expect(http.StatusNotFound, path, nil)
	}
	for _, path := range []string{"/metadata-log?to=soon", "/metadata-log?broker=x", "/topics/orders/0/records?offset=-2"} {
		v.expect(http.StatusBadRequest, path, nil)
	}
	for _, path := range []string{"/topics?", "/topics/orders?", "/quorum?", "/group?id=audit&"} {
		v.expect(http.StatusOK, path+"page=999999", nil)
	}
}

func TestEachColumnSorts(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 3})
	v := openConsole(t, c, "127.0.0.1:0")
	shop.Run(t, c.BootstrapServers())
	v.await("/group?id=billing", "orders: 0 1 2")
	for name, path := range shop.Pages {
		if name != "records" { // a log has one order
			v.followHeadings(path)
		}
	}
	v.followHeadings("/topics/payments")
	v.followHeadings("/topics/payments/0/records/0")
}

func TestGroupsOfAllCoordinatorsArePaged(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2})
	v, client := openConsole(t, c, "127.0.0.1:0"), shop.Client(t, c.BootstrapServers())
	shop.CreateTopic(t, client, "orders", 1)
	var want, got []string
	for i := range 120 {
		want = append(want, fmt.Sprintf("g/%03d&", i))
		shop.Commit(t, client, want[i], "orders", 0)
	}
	type listing struct {
		Entries []struct{ ID string }
		Pager   struct{ Next string }
	}
	for path := "/groups.json"; path != "" && len(got) <= len(want); {
		page := data[listing](v, path, `"Total":120`)
		for _, g := range page.Entries {
			got = append(got, g.ID)
		}
		path = page.Pager.Next
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %v", got)
	}

	sharing := shop.Client(t, c.BootstrapServers(), kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"), kgo.ClientID("worker-1"))
	go sharing.PollFetches(t.Context())
	v.await("/group?id=workers", "worker-1", "ottla share-groups")
	shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	v.await("/topics/orders/0/records/0.json?readers.sort=-group", `{"Group":"workers","Offset":`)
	v.lacks("/topics/orders/0/records/0.json?readers.sort=-group", `"Error"`)

	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.Group, join.MemberID, join.RebalanceTimeoutMillis = "modern", "member-1", 60_000
	join.SubscribedTopicNames, join.Topics = []string{"orders"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	_, err := join.RequestWith(t.Context(), client)
	shop.Check(t, err)
	v.await("/group.json?id=modern", `"Type":"consumer"`, `"ID":"member-1"`)
}

func TestStreamsGroup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1}, "group.streams.initial.rebalance.delay.ms=0")
	v, client := openConsole(t, c, "127.0.0.1:0"), shop.Client(t, c.BootstrapServers())
	shop.CreateTopic(t, client, "orders", 2)
	shop.Commit(t, client, "app", "orders", 0)
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.ProcessID, join.RebalanceTimeoutMillis = "app", "member-1", new("process"), 60_000
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "count", SourceTopics: []string{"orders"}}},
	}
	shop.Eventually(t, func() error {
		resp, err := join.RequestWith(t.Context(), client.SeedBrokers()[0]) // franz-go does not route this API
		if err == nil && len(resp.ActiveTasks) == 0 {
			return fmt.Errorf("no tasks in %+v", resp)
		}
		return err
	})
	v.await("/groups.json", `"Type":"streams"`)
	v.await("/group?id=app", "member-1", "active tasks of count: 0 1", "orders-0", "ottla streams-groups")
}

func TestRecordsOfATieredLog(t *testing.T) {
	t.Parallel()
	const metadataTopic = "rlmm.config.remote.log.metadata.topic."
	c := startCluster(t, cluster.Options{Brokers: 1}, "remote.log.storage.system.enable=true", "ottla.remote.storage.url=file://"+t.TempDir(),
		metadataTopic+"replication.factor=1", metadataTopic+"num.partitions=1", metadataTopic+"min.isr=1",
		"remote.log.manager.task.interval.ms=50", "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0")
	v, client := openConsole(t, c, "127.0.0.1:0"), shop.Client(t, c.BootstrapServers(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	shop.CreateTopic(t, client, "events", 1, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=500000")
	for _, letter := range []string{"a", "b", "c"} { // a segment each
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "events", Value: []byte(strings.Repeat(letter, 600_000))}).FirstErr())
	}
	v.await("/topics/events/0/records?offset=1", "before offset 2 are in remote storage", "cccccccc", "--offset 1")
	v.await("/topics/events/records?q=aaa", "No match", "partition 0 are in remote storage", "--offset 0")
	v.await("/topics/events/records?offset=1", "Offset 1 is in remote storage", "--offset 1")
	v.refuses(http.StatusNotFound, "/topics/events/0/records/1", "--offset 1 --max-messages 1")
	v.await("/topics/events/0/records.json", `"First":2,"Next":3,"Remote":2`, `"Older":""`)

	// A record in the tier is unread, and not deleted.
	shop.Commit(t, client, "archive", "events", 1)
	v.await("/group.json?id=archive", `"Partition":0,"Offset":1,"LogStart":0,"End":3,"Lag":2`)
	v.await("/topics/events.json", `"LogStart":0,"HighWatermark":3`)
}

func TestHugeAndAbortedRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1}, "message.max.bytes=30000000")
	v := openConsole(t, c, "127.0.0.1:0")
	shop.CreateTopic(t, shop.Client(t, c.BootstrapServers()), "blobs", 1)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()} {
		client := shop.Client(t, c.BootstrapServers(), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(30e6))
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "blobs", Value: make([]byte, 17<<20)}).FirstErr())
	}
	client := shop.Client(t, c.BootstrapServers(), kgo.TransactionalID("t"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		shop.Check(t, client.BeginTransaction())
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "blobs", Value: []byte("v")}).FirstErr())
		shop.Check(t, client.EndTransaction(t.Context(), end))
	}
	v.await("/topics/blobs/0/records", "offset 0 is too large to show", "offset 1 cannot be shown")
	var notes []string
	for _, r := range data[struct{ Records []struct{ Note string } }](v, "/topics/blobs/0/records.json?offset=2", `"Next":8`).Records {
		notes = append(notes, strings.Split(r.Note, " ")[0])
	}
	if want := []string{"", "COMMIT", "aborted", "ABORT", "", "COMMIT"}; !slices.Equal(notes, want) {
		t.Errorf("the notes are %q, want %q", notes, want)
	}

	shop.Check(t, client.BeginTransaction())
	shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "blobs", Value: []byte("v")}).FirstErr())
	var states []string
	for _, r := range data[recordList](v, "/topics/blobs/records.json?q=v", "offset 0 cannot be opened", "offset 1 cannot be opened").Records {
		states = append(states, r.Transaction)
	}
	if want := []string{"open", "committed", "aborted", "committed", "", ""}; !slices.Equal(states, want) {
		t.Errorf("the transactions are %q, want %q", states, want)
	}
	for offset, text := range map[string]string{"2": ">committed<", "4": ">aborted<", "5": "Control record", "8": ">open<"} {
		v.await("/topics/blobs/0/records/"+offset, text)
	}
	v.refuses(http.StatusNotFound, "/topics/blobs/0/records/0/value", "cannot be opened")
}

// The console looks through node 1 at first, and must move on when the lab kills it.
func TestFaults(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	v := openConsole(t, c, "127.0.0.1:0")
	shop.CreateTopic(t, shop.Client(t, c.BootstrapServers()), "orders", 2, "min.insync.replicas=2")
	v.await("/topics/orders/0")
	v.lab("kill", 1)
	v.expect(http.StatusConflict, "/lab", action("freeze", 1))
	v.expect(http.StatusConflict, "/lab", action("kill", 7))
	v.await("/problems", "Node 2 ·", "Broker 1 is fenced since", "2 partitions", "2 under min ISR")
	v.await("/metadata-log", "leader 1 → 2, ISR 1,2 → 2, ELR none → 1, leader epoch 1", "broker 1 was fenced")
	v.await("/topics/orders/0", ">ELR<", "no response for")
	v.lab("start", 1)
	v.await("/", "Healthy", "Node 1 ·")
	v.await("/problems", "The preferred replica does not lead: 1 partition")
	v.lab("isolate", 101)
	v.await("/", "Unhealthy", "The brokers get no response from an active controller", "no response for")
	v.lab("reconnect", 101)
	v.await("/", "Healthy")
	v.lab("kill", 101)
	for _, path := range shop.Pages {
		if !strings.Contains(path, "id=") && !strings.Contains(path, "reviews") {
			v.await(path, "The quorum is lost: 0 of 1 voters respond")
		}
	}
	v.lab("kill", 1)
	v.lab("freeze", 2)
	v.await("/lab", `value="thaw"`)
}
