package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/record"
)

func producers(r *run) {
	r.launch(1)
	r.generate(r.n, func(i int, b *record.Builder) {
		b.SetProducer(firstProducerID+int64(i), 0, 0)
		b.Append(baseMs, nil, []byte("value"))
	})
	r.describeProducersRow()
	r.change("a new producer writes", func(int) {
		client := r.newClient(r.cluster, kgo.ProducerLinger(0))
		defer client.Close()
		must(client.ProduceSync(r.ctx, &kgo.Record{Topic: generated}).FirstErr())
	})
	r.alter(generated, rollEachWrite)
	r.exception("a roll", "Each segment has a snapshot of all producers.", 2, func(i int) { r.write(r.first(), 400_000+i, 1, generated) })
	r.pageRows("/topics/generated/0")
	r.monitoringRows()
	r.startRow(func() { r.awaitOffset(generated, 0, latest, int64(r.n)) })
}

// describeProducersRow also proves that the node knows the generated producers.
func (r *run) describeProducersRow() {
	r.query("transactions describe-producers", func() {
		if lines := strings.Count(r.tool("transactions", "describe-producers", "--topic", generated, "--partition", "0"), "\n"); lines < r.n {
			must(fmt.Errorf("the tool lists %d producers", lines))
		}
	})
}

func transactions(r *run) {
	r.launch(1)
	r.createTopic("t", 1)
	register := func(i int) error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = new(nameOf("id", i)), 60_000
		resp, err := req.RequestWith(r.ctx, r.first())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	client := r.newClient(r.cluster, kgo.TransactionalID("active"), kgo.ProducerLinger(0))
	transact := func(int) {
		must(client.BeginTransaction())
		must(client.ProduceSync(r.ctx, &kgo.Record{Topic: "t"}).FirstErr())
		must(client.EndTransaction(r.ctx, kgo.TryCommit))
	}
	transact(0) // creates the coordinator's topic
	r.awaitQuiet()
	r.build("register all ids", func() { inParallel(r.n, register) })
	r.change("a transaction", transact)
	r.change("a new id", func(i int) { must(register(r.n + i)) })
	r.toolRow("transactions list")
	r.pageRows("/transactions")
	r.monitoringRows()
	r.startRow(func() { r.retry(func() error { return register(0) }) })
}

func openTransactions(r *run) {
	r.launch(1)
	r.generate(r.n, beginTransaction)
	r.describeProducersRow()
	r.change("a write", func(i int) { r.write(r.first(), i, 1, generated) })
	r.pageRows("/transactions", "/topics/generated/0")
	r.backupRows()
}

func aborts(r *run) {
	r.launch(1, tierSettings("file://"+r.dir+"/tier", promptLocalRetention...)...)
	r.generate(2*r.n, func(i int, b *record.Builder) {
		if i%2 == 0 {
			beginTransaction(i/2, b)
		} else {
			b.AppendEndTxn(baseMs, firstProducerID+int64(i/2), 0, record.EndTxn{})
		}
	})
	fetch := func(i int) { r.fetchCommitted(generated, r.n+20*i) }
	r.change("a read_committed fetch", fetch)
	r.backupRows()
	r.alter(generated, rollEachWrite)
	r.write(r.first(), 1, 1, generated)
	r.build("upload the segment", func() {
		r.alter(generated, "remote.storage.enable=true", "local.retention.ms=1")
		r.awaitOffset(generated, 0, earliestLocal, int64(2*r.n))
	})
	r.change("a remote read_committed fetch", fetch)
}

func groups(r *run) {
	r.launch(1)
	r.createTopic("t", 1)
	commit := func(i int) error {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group = nameOf("group", i)
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
		resp, err := req.RequestWith(r.ctx, r.first())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	r.awaitGroupCoordinators()
	r.build("a commit of each", func() { inParallel(r.n, commit) })
	r.change("a commit", func(i int) { must(commit(i)) })
	r.change("create and delete a group", func(i int) {
		must(commit(r.n + i))
		must(get(r.admin.DeleteGroups(r.ctx, nameOf("group", r.n+i))).Error())
	})
	r.topicRow()
	r.toolRow("consumer-groups --list")
	r.toolRow("consumer-groups --describe --all-groups")
	r.pageRows("/groups")
	r.monitoringRows()
	r.startRow(r.awaitGroupCoordinators)
	r.backupRows()
}

// awaitGroupCoordinators has the broker create the coordinators' topic, and waits until they have loaded it.
func (r *run) awaitGroupCoordinators() {
	r.retry(func() error { return r.admin.FindGroupCoordinators(r.ctx, "any").Error() })
	r.awaitOffset("__consumer_offsets", 49, latest, 0)
	r.retry(func() error {
		return kerr.ErrorForCode(get(kmsg.NewPtrListGroupsRequest().RequestWith(r.ctx, r.first())).ErrorCode)
	})
}

func members(r *run) {
	r.launch(1, "group.initial.rebalance.delay.ms=700")
	r.createTopic(wide, r.n)
	r.awaitGroupCoordinators()
	epochs := map[int]int32{}
	heartbeat := func(i int, epoch int32) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID = "g", nameOf("member", i)
		req.MemberEpoch = epoch
		if epoch == 0 {
			req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 300_000, []string{wide}
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		resp := get(req.RequestWith(r.ctx, r.first()))
		mustCode(resp.ErrorCode)
		epochs[i] = resp.MemberEpoch
	}
	const join, leave = 0, -1
	r.build("all join a consumer group", func() {
		for i := range r.n {
			heartbeat(i, join)
		}
	})
	r.change("a heartbeat", func(i int) { heartbeat(i%r.n, epochs[i%r.n]) })
	r.change("one more joins and leaves", func(i int) {
		heartbeat(r.n+i, join)
		heartbeat(r.n+i, leave)
	})
	r.toolRow("consumer-groups --describe --group g --members")
	r.pageRows("/group?id=g")
	r.operation("all form a classic group", r.formClassicGroup)
	r.operation("an idle second", idle)
}
