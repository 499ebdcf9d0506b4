package requests

import (
	"fmt"
	"reflect"
	"slices"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// step is a request of a sequence.
type step struct {
	version int16
	req     protocol.Request
}

// sequence is a list of requests that a client sends in one write. Its topic, group and transactional id all have the
// same name. Broker 1 leads the topic and coordinates the others; broker 2 follows.
type sequence struct {
	*transcript
	name       string
	producerID int64
	epoch      int16
}

// settle gives Kafka's broker the time to learn of a change, or to write a transaction's markers.
var settle = step{12, waitingFetch("idle", 1000)}

func waitingFetch(topic string, waitMs int32) *protocol.FetchRequest {
	req := fetchRequest(part{topic, 0, 0})
	req.MaxWaitMs = waitMs
	return req
}

// Each sequence starts while the follower and the controller are frozen, so that its first request is slow. The
// responses must be those that Kafka gave.
func TestOrderOfRequests(t *testing.T) {
	s, frozen := startForSequences(t)
	all := make([][]step, len(sequences))
	for i, seq := range sequences {
		all[i] = seq.steps(&sequence{transcript: s, name: fmt.Sprint("s", i)})
	}
	for _, server := range frozen {
		server.Signal(syscall.SIGSTOP)
	}
	peers := make([]*peer, len(all))
	for i, steps := range all {
		var frames []byte
		for j, step := range steps {
			frames = append(frames, encoded(t, step.version, int32(j), step.req)...)
		}
		peers[i] = s.dial()
		peers[i].write(frames)
	}
	ask[*protocol.FetchResponse](s.conn, 12, waitingFetch("idle", 300)) // time for a request to overtake
	ask[*protocol.ProduceResponse](s.conn, 9, produceRequest(1, "meanwhile", 0, batch(1)))
	for _, server := range frozen {
		server.Signal(syscall.SIGCONT)
	}
	for i, steps := range all {
		for _, step := range steps {
			resp := peers[i].responseTo(step)
			if step != settle {
				forget(reflect.ValueOf(resp), "ProducerId", "SessionId", "ControllerId", "Brokers", "ThrottleTimeMs")
				s.note(sequences[i].name+", "+protocol.Lookup(resp.APIKey()).Name, s.format("", reflect.ValueOf(resp)))
			}
		}
	}
}

func startForSequences(t *testing.T) (s *transcript, frozen []*servertest.Server) {
	controllers, brokers := servertest.Nodes(t, 1, 2,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1",
		"auto.create.topics.enable=false", "broker.session.timeout.ms=60000", "offsets.commit.timeout.ms=60000")
	controller := run(t, controllers[0])
	leader, follower := run(t, brokers[0]), run(t, brokers[1])
	leader.eventually("both brokers", func() bool { return len(leader.metadata(9, metadataRequest(false)).Brokers) == 2 })
	names := []string{"__consumer_offsets", "__transaction_state", "idle", "meanwhile"}
	for i := range sequences {
		names = append(names, fmt.Sprint("s", i))
	}
	var topics []protocol.CreateTopicsRequestCreatableTopic
	for _, name := range names {
		topics = append(topics, onBothBrokers(name))
	}
	for _, result := range leader.tryCreate(false, topics...).Topics {
		is(t, "error of "+result.Name, result.ErrorCode, 0)
	}
	for _, name := range names {
		leader.eventually(name, func() bool { return leader.listOffset(7, name, 0, -1)[:2] == "0 " })
	}
	s = newTranscript(leader)
	s.coordinator()
	s.awaitTransactionCoordinator()
	return s, []*servertest.Server{controller.Server, follower.Server}
}

func onBothBrokers(topic string) protocol.CreateTopicsRequestCreatableTopic {
	return assigned(topic, map[int32][]int32{0: {1, 2}})
}

func (p *peer) responseTo(s step) protocol.Response {
	p.t.Helper()
	d, resp := wire.NewDecoder(p.frame()), protocol.NewResponse(s.req.APIKey())
	err := new(protocol.ResponseHeader).Decode(d, protocol.ResponseHeaderVersion(resp.APIKey(), s.version))
	if err == nil {
		err = resp.Decode(d, s.version)
	}
	if err != nil {
		p.t.Fatalf("%T: %v", resp, err)
	}
	return resp
}

// forget clears the fields that differ from run to run.
func forget(v reflect.Value, fields ...string) {
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			forget(v.Index(i), fields...)
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}
	for i := range v.NumField() {
		if f := v.Type().Field(i); slices.Contains(fields, f.Name) {
			v.Field(i).SetZero()
		} else if f.IsExported() {
			forget(v.Field(i), fields...)
		}
	}
}
