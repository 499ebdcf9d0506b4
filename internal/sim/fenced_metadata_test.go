package sim_test

import (
	"testing"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// librdkafka may never connect again after a response without brokers.
func TestMetadataListsBrokersWhileAllAreFenced(t *testing.T) {
	// Heartbeats this rare let every session end.
	c, err := NewClusterOf(1, envsim.Options{}, Layout{Controllers: 1, Brokers: 2, Settings: []string{"broker.heartbeat.interval.ms=20000"}})
	if err != nil {
		t.Fatal(err)
	}
	r := &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}
	r.must(r.StartAll())
	r.must(r.CreateTopic(WorkloadTopic, 1, 2))
	r.await("the fencing", func() bool {
		brokers := r.Broker(1).Node.Broker().Image().Cluster
		return brokers.Broker(1).Fenced && brokers.Broker(2).Fenced
	})
	answer, err := r.Request(r.Broker(1), &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: new(WorkloadTopic)}}}, 12)
	r.must(err)
	resp := answer.(*protocol.MetadataResponse)
	p := resp.Topics[0].Partitions[0]
	if len(resp.Brokers) != 2 || resp.ControllerId != -1 || p.LeaderId != -1 || p.ErrorCode != kerr.LeaderNotAvailable.Code {
		t.Errorf("got the brokers %v, the controller %d and the partition %+v", resp.Brokers, resp.ControllerId, p)
	}
}
