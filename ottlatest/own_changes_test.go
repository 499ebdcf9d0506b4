package ottlatest_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
)

var bootstrap = flag.String("bootstrap", "", "run BenchmarkOwnChanges on the brokers 1 and 2 of the cluster at this `address`")

// setTopic creates or deletes a topic through one broker.
func setTopic(t testing.TB, via *kgo.Broker, name string, exists bool) {
	t.Helper()
	var req kmsg.Request = &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
	if exists {
		req = &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: name, NumPartitions: 1, ReplicationFactor: -1},
		}}
	}
	resp, err := via.Request(t.Context(), req)
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	case *kmsg.DeleteTopicsResponse:
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func listsTopic(t testing.TB, b *kgo.Broker, name string) bool {
	t.Helper()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].ErrorCode == 0
}

func TestBubbleABrokerShowsTheChangesThatItAcknowledged(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		broker := connect(t, c).Broker(1)
		for i := range 40 {
			name, exists := fmt.Sprint("topic", i/2), i%2 == 0
			began := time.Now()
			setTopic(t, broker, name, exists)
			if listsTopic(t, broker, name) != exists || time.Since(began) >= time.Second {
				t.Fatalf("change %d was contradicted, or took %v", i, time.Since(began))
			}
		}

		c.Node(1).HangDisk() // which stops its metadata
		began := time.Now()
		setTopic(t, broker, "late", true)
		if took := time.Since(began).Round(time.Second); took != time.Second {
			t.Errorf("a broker with stuck metadata responded after %v", took)
		}
	}, ottlatest.Brokers(2))
}

// BenchmarkOwnChanges creates and deletes topics through broker 1, and counts the changes that the
// next Metadata response of broker 1 or 2 contradicts.
func BenchmarkOwnChanges(b *testing.B) {
	addr := *bootstrap
	if addr == "" {
		addr = ottlatest.Start(b, ottlatest.Brokers(3), ottlatest.Controllers(3)).Addrs()[0]
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	for _, asked := range []int{1, 2} {
		b.Run(fmt.Sprint("asked=", asked), func(b *testing.B) {
			var contradicted float64
			took := map[bool][]time.Duration{}
			for b.Loop() {
				name := fmt.Sprint("topic", time.Now().UnixNano())
				for _, exists := range []bool{true, false} {
					began := time.Now()
					setTopic(b, client.Broker(1), name, exists)
					took[exists] = append(took[exists], time.Since(began))
					if listsTopic(b, client.Broker(asked), name) != exists {
						contradicted++
					}
				}
			}
			b.ReportMetric(contradicted, "contradicted")
			for exists, unit := range map[bool]string{true: "median-ms/create", false: "median-ms/delete"} {
				slices.Sort(took[exists])
				b.ReportMetric(took[exists][b.N/2].Seconds()*1000, unit)
			}
		})
	}
}
