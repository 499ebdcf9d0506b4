package security

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/schemas"
)

// world is a cluster with the topics, groups, transactions and ACLs of the matrix.
type world struct {
	t        *testing.T
	addrs    map[string]string
	conns    map[[2]string]rawClient // by listener and user
	requests map[int16]*schemas.Message
	ids      map[string]uuid.UUID
}

func newWorld(t *testing.T, brokerAddr, controllerAddr string) *world {
	t.Helper()
	w := &world{
		t, map[string]string{"broker": brokerAddr, "controller": controllerAddr},
		map[[2]string]rawClient{}, map[int16]*schemas.Message{}, map[string]uuid.UUID{},
	}
	all, err := schemas.Load()
	check(t, err)
	for _, m := range all {
		if m.Kind == "request" {
			w.requests[int16(m.ID)] = m
		}
	}
	acls := protocol.NewCreateAclsRequest()
	for _, user := range matrixUsers {
		acls.Creations = append(acls.Creations, aclsOf(user)...)
	}
	w.must(acls, 3)
	w.must(w.request(protocol.KeyCreateDelegationToken, 3, variant{}), 3)
	w.ensureTopic("a-topic")
	w.ensureTopic("z-topic")
	for _, v := range variantsOf(protocol.KeyFindCoordinator) {
		w.must(w.request(protocol.KeyFindCoordinator, 6, v), 6)
	}
	both := commonVariants[1]
	for _, prefix := range []string{"a-", "z-"} {
		commit := w.request(protocol.KeyOffsetCommit, 8, both).(*protocol.OffsetCommitRequest)
		commit.GroupId = prefix + "group"
		w.must(commit, 8)
		begin := protocol.NewInitProducerIdRequest()
		begin.TransactionalId, begin.TransactionTimeoutMs = new(prefix+"txn"), 900_000
		producer := w.must(begin, 4).(*protocol.InitProducerIdResponse)
		enlist := w.request(protocol.KeyAddPartitionsToTxn, 3, both).(*protocol.AddPartitionsToTxnRequest)
		enlist.V3AndBelowTransactionalId, enlist.V3AndBelowProducerId, enlist.V3AndBelowProducerEpoch = prefix+"txn", producer.ProducerId, producer.ProducerEpoch
		w.must(enlist, 3)
	}
	w.must(w.request(protocol.KeyAlterShareGroupOffsets, 0, both), 0)
	return w
}

func (w *world) request(key, version int16, v variant) protocol.Request {
	return filler{v, w.requests[key], version, w.ids}.request()
}

func (w *world) encode(m protocol.Message, version int16) []byte {
	b, err := m.Encode(nil, version)
	check(w.t, err)
	return b
}

// send returns nil if the node closes the connection.
func (w *world) send(listener, user string, req protocol.Request, version int16) protocol.Response {
	who, key := [2]string{listener, user}, req.APIKey()
	if w.conns[who].Conn == nil {
		w.conns[who] = dialRaw(w.t, w.addrs[listener])
		w.conns[who].login(user)
	}
	c, header := w.conns[who], &protocol.RequestHeader{RequestApiKey: key, RequestApiVersion: version, ClientId: new("matrix")}
	frame := append(w.encode(header, protocol.RequestHeaderVersion(key, version)), w.encode(req, version)...)
	check(w.t, c.SetDeadline(time.Now().Add(patience)))
	_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); errors.Is(err, os.ErrDeadlineExceeded) {
		w.t.Fatalf("no response to %s for %T v%d %+v", user, req, version, req)
	} else if err != nil {
		delete(w.conns, who)
		return nil
	}
	body, resp := make([]byte, size), newResponse(key)
	_, err := io.ReadFull(c, body)
	d := wire.NewDecoder(body)
	check(w.t, errors.Join(err, protocol.NewResponseHeader().Decode(d, protocol.ResponseHeaderVersion(key, version)), resp.Decode(d, version)))
	return resp
}

// must sends a request of the super user. Like a client, it repeats the request only after a retriable error.
func (w *world) must(req protocol.Request, version int16) (resp protocol.Response) {
	eventually(w.t, fmt.Sprintf("%T", req), func() (err error) {
		resp = w.send("broker", "admin", req, version)
		walk(reflect.ValueOf(resp), func(field string, n int64) {
			if strings.HasSuffix(field, "ErrorCode") && n != 0 {
				err = kerr.FromCode(int16(n))
			}
		})
		if err != nil && !kerr.Retriable(err) {
			w.t.Fatalf("%T: %v", req, err)
		}
		return err
	})
	return resp
}

// ensureTopic creates a topic unless it exists, and waits until the broker leads it and the
// controller's authorizer knows its id.
func (w *world) ensureTopic(name string) {
	v := variant{topics: []string{name}}
	create := w.request(protocol.KeyCreateTopics, 7, v).(*protocol.CreateTopicsRequest)
	create.ValidateOnly = false
	if t := w.send("broker", "admin", create, 7).(*protocol.CreateTopicsResponse).Topics[0]; t.ErrorCode == 0 {
		w.ids[name] = t.TopicId
		w.must(w.request(protocol.KeyFetch, 13, v), 13)
		denied := &protocol.DeleteTopicsRequest{Topics: []protocol.DeleteTopicsRequestDeleteTopicState{{TopicId: t.TopicId}}, TimeoutMs: 30_000}
		eventually(w.t, "the controller knows "+name, func() error {
			resp, ok := w.send("controller", "TDescribe", denied, 6).(*protocol.DeleteTopicsResponse)
			if !ok || resp.Responses[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
				return fmt.Errorf("%+v", resp)
			}
			return nil
		})
	}
}

// prepareAPI gives the groups that an API describes a member with an assignment.
func (w *world) prepareAPI(key int16) {
	one := commonVariants[0]
	assigned := func(heartbeat func() bool) {
		eventually(w.t, "an assignment", func() error {
			if !heartbeat() {
				return errors.New("there is none")
			}
			return nil
		})
	}
	switch key {
	case protocol.KeyConsumerGroupDescribe:
		r := w.request(protocol.KeyConsumerGroupHeartbeat, 1, one).(*protocol.ConsumerGroupHeartbeatRequest)
		r.RebalanceTimeoutMs = 60_000
		assigned(func() bool {
			resp := w.must(r, 1).(*protocol.ConsumerGroupHeartbeatResponse)
			return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
		})
	case protocol.KeyShareGroupDescribe:
		r := w.request(protocol.KeyShareGroupHeartbeat, 1, one).(*protocol.ShareGroupHeartbeatRequest)
		r.MemberEpoch = 0
		assigned(func() bool {
			resp := w.must(r, 1).(*protocol.ShareGroupHeartbeatResponse)
			r.MemberEpoch = resp.MemberEpoch
			return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
		})
	case protocol.KeyStreamsGroupDescribe:
		r := w.request(protocol.KeyStreamsGroupHeartbeat, 0, one).(*protocol.StreamsGroupHeartbeatRequest)
		r.RebalanceTimeoutMs = 60_000
		w.must(r, 0)
	case protocol.KeyShareAcknowledge:
		w.holdSharePartition()
	}
}

// holdSharePartition opens a share session that stays, and waits until its partition is loaded.
// Otherwise each new session reloads the partition, and an early acknowledgement gets
// INVALID_RECORD_STATE.
func (w *world) holdSharePartition() {
	fetch := w.request(protocol.KeyShareFetch, 1, commonVariants[0]).(*protocol.ShareFetchRequest)
	ack := w.request(protocol.KeyShareAcknowledge, 1, commonVariants[0]).(*protocol.ShareAcknowledgeRequest)
	fetch.MemberId = new("AAAAAAAAAAAAAAAAAAAABA")
	ack.MemberId = fetch.MemberId
	w.must(fetch, 1)
	eventually(w.t, "the share partition is loaded", func() error {
		resp := w.send("broker", "admin", ack, 1).(*protocol.ShareAcknowledgeResponse)
		if ack.ShareSessionEpoch++; len(resp.Responses) == 0 || resp.Responses[0].Partitions[0].ErrorCode != 0 {
			return fmt.Errorf("%+v", resp)
		}
		return nil
	})
}

// prepareRequest restores what a request uses up: a topic to delete, or a share session.
func (w *world) prepareRequest(listener, user string, key int16, v variant) variant {
	switch {
	case key == protocol.KeyShareAcknowledge:
		w.send(listener, user, w.request(protocol.KeyShareFetch, 1, v), 1)
	case key == protocol.KeyDeleteTopics && slices.Contains(v.topics, "a-topic"):
		v.topics = []string{"a-doomed", "z-missing"}[:len(v.topics)]
		w.ensureTopic("a-doomed")
	}
	return v
}
