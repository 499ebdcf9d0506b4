//go:build interop

package tools

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestABrokerShowsItsChangesUnderKafkasController(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 1)
	controllers[0].Format(t)
	brokers[0].Format(t)
	controllers[0].StartKafka(t)
	brokers[0].Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers[0].Bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var took []time.Duration
	for i := range 200 {
		name, exists := fmt.Sprint("topic", i/2), i%2 == 0
		began := time.Now()
		if exists {
			_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, name)
		} else {
			_, err = kadm.NewClient(client).DeleteTopic(t.Context(), name)
		}
		if err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(began))
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(t.Context(), client.Broker(1))
		if err != nil || (resp.Topics[0].ErrorCode == 0) != exists {
			t.Fatalf("after change %d: %+v, %v", i, resp, err)
		}
	}
	slices.Sort(took)
	t.Logf("a change took %v in the median, and at most %v", took[len(took)/2], took[len(took)-1])
}
