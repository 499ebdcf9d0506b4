package console

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

func TestAQueueInTheConsoleAndTheMetrics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "ottla.http.listener=127.0.0.1:0",
		"share.coordinator.state.topic.num.partitions=1", "group.share.delivery.count.limit=2")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	shop.CreateTopic(t, client, "jobs", 1)
	produceTo(t, client, "jobs", 0, 40)
	reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}},
	}}
	shop.Eventually(t, func() error {
		resp, err := reset.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	const labels = `{consumergroup="workers",topic="jobs",partition="0"} `
	metrics := visitor{t: t, url: "http://" + c.Nodes[0].HTTP(), transport: v.transport, header: http.Header{}}
	metrics.await("/metrics", "kafka_consumergroup_lag"+labels+"40\n", "ottla_share_oldest_job_seconds"+labels, "ottla_share_expired_jobs"+labels+"0\n")

	var start kadm.Offsets
	start.AddOffset("jobs", 0, 25, -1)
	_, err := kadm.NewClient(client).DeleteRecords(t.Context(), start)
	shop.Check(t, err)
	metrics.await("/metrics", "kafka_consumergroup_lag"+labels+"15\n", "ottla_share_expired_jobs"+labels+"25\n")
	v.await("/group?id=workers", "Depth", "25 deleted unread", "has lost jobs", "no worker")

	worker := shop.Client(t, c.BootstrapServers(), kgo.ShareGroup("workers"), kgo.ClientID("mailer"), kgo.ConsumeTopics("jobs"))
	jobs := worker.PollFetches(t.Context()).Records()
	v.await("/group?id=workers", "Jobs that workers hold", "at offsets 25 to 39", "mailer")
	jobs[5].Ack(kgo.AckRelease) // the next poll accepts the others
	worker.PollFetches(t.Context()).Records()[0].Ack(kgo.AckRelease)
	shop.Check(t, worker.FlushAcks(t.Context()))
	metrics.await("/metrics", "kafka_consumergroup_lag"+labels+"0\n", "kafka_consumergroup_current_offset"+labels+"40\n", "ottla_share_retries_total"+labels+"1\n",
		"ottla_share_dropped_jobs_total"+labels+"1\n", "ottla_share_expired_jobs"+labels+"25\n", "ottla_share_oldest_job_seconds"+labels+"0\n")
}
