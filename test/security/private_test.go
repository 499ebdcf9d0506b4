package security

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/traffic"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// trial sends what a number of Ottla's own stands for as a user without rights, and checks the result.
type trial func(w *world, user string)

// privateTrials has an entry for each private API key and tag. A tag that only a response has is tried with
// the request whose response can have it.
var privateTrials = map[int]trial{
	20308: func(w *world, user string) { tryInspect(w, user); tryHealth(w, user) }, // an API key, and a tag
	20309: denied("controller", 0, &protocol.ReportRequest{BrokerID: 1}),
	20310: denied("controller", 0, &protocol.UsageRequest{BrokerID: 1}),
	20340: tryMirror,

	20320: followerFetch(func(*protocol.FetchRequest) {}),
	20321: followerFetch(func(r *protocol.FetchRequest) { r.Topics[0].Partitions[0].SetWantsToStartOver() }),
	20326: followerFetch(func(*protocol.FetchRequest) {}),
	20327: followerFetch((*protocol.FetchRequest).AskForMetadataOffset),
	20330: followerFetch(func(r *protocol.FetchRequest) {
		r.SetOutOfSpace([]protocol.FollowedPartition{{TopicID: r.Topics[0].TopicId}})
	}),
	20334: followerFetch(func(r *protocol.FetchRequest) {
		r.SetKnownVoters([]protocol.KnownVoter{{ID: 1, DirectoryID: uuid.UUID{1}}})
	}),
	20350: followerFetch((*protocol.FetchRequest).SetCanStream),
	20351: followerFetch(startStream),
	20352: followerFetch(startStream),
	20353: followerFetch(func(r *protocol.FetchRequest) {
		startStream(r)
		r.Topics[0].Partitions[0].SetStreamFlags(protocol.ThrottledBy(protocol.FollowerThrottle))
	}),

	20322: denied("broker", 4, &protocol.DescribeLogDirsRequest{}),
	20325: denied("broker", 4, &protocol.DescribeLogDirsRequest{}),
	20323: tryMinISR,
	20380: tryTraffic,
	20324: tryShareState,
	20390: tryShareSummary(20390),
	20391: tryShareSummary(20391),
	20331: denied("controller", 1, with(protocol.NewBrokerHeartbeatRequest(), func(r *protocol.BrokerHeartbeatRequest) { r.SetClock(time.Now()) })),
	20333: denied("controller", 1, protocol.NewBrokerHeartbeatRequest()),
	20332: tryLineage,
	20341: denied("controller", 4, with(protocol.NewBrokerRegistrationRequest(), (*protocol.BrokerRegistrationRequest).SetEnforcesMirrors)),
	20342: denied("controller", 4, with(protocol.NewBrokerRegistrationRequest(), (*protocol.BrokerRegistrationRequest).SetCrashed)),
	20343: denied("controller", 4, with(protocol.NewBrokerRegistrationRequest(), func(r *protocol.BrokerRegistrationRequest) {
		r.UnknownTags = protocol.WithBrokerFile(nil, "{}")
	})),
	20344: denied("controller", 1, protocol.NewBrokerHeartbeatRequest()),
	20345: tryRevocation,
	20360: denied("controller", 0, protocol.NewEnvelopeRequest()),
	20371: denied("controller", 0, &protocol.ReportRequest{BrokerID: 1, Logs: []protocol.ReportedLog{{}}}),
	20372: denied("controller", 0, &protocol.ReportRequest{BrokerID: 1, Health: protocol.BrokerHealth{SlowCheckpoint: time.Second}}),

	10405: nil, // only in a remote segment's metadata
	20328: nil, // only in a record of __consumer_offsets
	20370: nil, // only in a metadata record
}

// A test of package internal makes sure that the page has every such number of the source.
func TestEveryPrivateNumberHasATrial(t *testing.T) {
	page, err := os.ReadFile("../../docs/formats.md")
	check(t, err)
	listed := map[int]bool{}
	for _, m := range regexp.MustCompile(` (\d{5}) `).FindAllSubmatch(page, -1) {
		number, _ := strconv.Atoi(string(m[1]))
		listed[number] = true
		if _, isTried := privateTrials[number]; !isTried {
			t.Errorf("add %d to privateTrials, so that a user without rights tries it", number)
		}
	}
	for number := range privateTrials {
		if !listed[number] {
			t.Errorf("privateTrials has %d, which is no private number", number)
		}
	}
}

func TestPrivateProtocolNeedsRights(t *testing.T) {
	t.Parallel()
	c := servertest.New(t, matrixSettings()...)
	c.Format(t)
	c.Start(t)
	w := newWorld(t, c.Bootstrap, c.Controller)
	w.must(w.request(protocol.KeyProduce, 12, commonVariants[1]), 12)
	for _, user := range []string{"nobody", "denied"} {
		for _, listener := range []string{"broker", "controller"} {
			for _, api := range w.poseAsNode(listener, user, protocol.Lineage{Client: uuid.UUID{1}}).ApiKeys {
				if api.ApiKey >= firstPrivateNumber && privateTrials[int(api.ApiKey)] == nil {
					t.Errorf("the %s serves the API %d, which privateTrials lacks", listener, api.ApiKey)
				}
			}
		}
		for number, try := range privateTrials {
			t.Run(fmt.Sprint(user, "/", number), func(t *testing.T) {
				if try != nil {
					own := *w
					own.t = t
					try(&own, user)
				}
			})
		}
		tryReplicaIDs(w, user)
	}
	tryFollowerFieldsAsConsumer(w)
}

const firstPrivateNumber = 10_000

// poseAsNode names the software and the lineage that make a node send its private fields.
func (w *world) poseAsNode(listener, user string, l protocol.Lineage) *protocol.ApiVersionsResponse {
	req := &protocol.ApiVersionsRequest{ClientSoftwareName: "ottla", ClientSoftwareVersion: "1"}
	req.SetLineage(l)
	return w.send(listener, user, req, 3).(*protocol.ApiVersionsResponse)
}

func tryRevocation(w *world, user string) {
	tag := []wire.Tag{{Number: protocol.RevocationTag}}
	revoke := &protocol.AlterUserScramCredentialsRequest{Upsertions: []protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion{
		{Name: user, Mechanism: 2, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 64), UnknownTags: tag},
	}}
	w.expectDenial("broker", user, revoke, 0)
	w.expectDenial("controller", user, revoke, 0)
	w.expectDenial("broker", user, &protocol.DescribeUserScramCredentialsRequest{UnknownTags: tag}, 0)
}

func with[R any](req R, change func(R)) R {
	change(req)
	return req
}

func denied(listener string, version int16, req protocol.Request) trial {
	return func(w *world, user string) { w.expectDenial(listener, user, req, version) }
}

// expectDenial checks that a response has an authorization error, and neither records nor a private field.
func (w *world) expectDenial(listener, user string, req protocol.Request, version int16) {
	w.t.Helper()
	resp := w.send(listener, user, req, version)
	if !isDenial(resp) || len(privateTags(reflect.ValueOf(resp))) > 0 || recordBytes(resp) > 0 {
		w.t.Errorf("%s sends %+v to the %s, and gets %+v", user, req, listener, resp)
	}
}

func isDenial(resp protocol.Response) (found bool) {
	walk(reflect.ValueOf(resp), func(field string, n int64) {
		found = found || (strings.HasSuffix(field, "ErrorCode") && strings.HasSuffix(kerr.Name(int16(n)), "_AUTHORIZATION_FAILED"))
	})
	return found
}

// privateTags returns the numbers of the tagged fields that Kafka's schemas lack.
func privateTags(v reflect.Value) (numbers []int) {
	v = reflect.Indirect(v)
	switch {
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			numbers = append(numbers, privateTags(v.Index(i))...)
		}
	case v.Kind() == reflect.Struct && v.Type() == reflect.TypeFor[wire.Tag]():
		numbers = append(numbers, int(v.FieldByName("Number").Convert(reflect.TypeFor[int]()).Int()))
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			numbers = append(numbers, privateTags(field)...)
		}
	}
	return numbers
}

func recordBytes(resp protocol.Response) (n int) {
	if fetched, ok := resp.(*protocol.FetchResponse); ok {
		for _, topic := range fetched.Responses {
			for _, p := range topic.Partitions {
				n += len(p.Records)
			}
		}
	}
	return n
}

func tryInspect(w *world, user string) {
	for _, listener := range []string{"broker", "controller"} {
		w.expectDenial(listener, user, &protocol.InspectRequest{Query: []byte(`{"Query":"topics","Arg":["a-topic"]}`)}, 0)
	}
}

// tryMirror covers the operations that do not exist yet, too.
func tryMirror(w *world, user string) {
	for op := range protocol.MirrorOp(math.MaxInt8) {
		for _, listener := range []string{"broker", "controller"} {
			w.expectDenial(listener, user, &protocol.MirrorRequest{Op: op, Body: []byte("{}")}, 0)
		}
	}
}

// tryHealth sends every kind of query. The report must say nothing but that it is denied, or that it has no group.
func tryHealth(w *world, user string) {
	report := func(user string, query []byte) string {
		req := protocol.NewDescribeClusterRequest()
		req.UnknownTags = []wire.Tag{{Number: condition.Tag, Value: query}}
		return string(w.send("broker", user, req, 1).(*protocol.DescribeClusterResponse).UnknownTags[0].Value)
	}
	letters := condition.Query{Group: "a-group", Letters: new(condition.LetterPosition)}.Encode()
	for _, query := range [][]byte{nil, letters, condition.Query{Layout: true, WantsFacts: true}.Encode(), condition.Query{Groups: true}.Encode()} {
		var got condition.Report
		check(w.t, json.Unmarshal([]byte(report(user, query)), &got))
		if !reflect.DeepEqual(got, condition.Report{Denied: true}) {
			w.t.Errorf("%s asks %s, and gets %+v", user, query, got)
		}
	}
	ofGroup := condition.Query{Group: "a-group", Layout: true, WantsFacts: true}.Encode()
	if got := report("admin", ofGroup); !strings.Contains(got, "a-group") {
		w.t.Errorf("the super user does not see the group: %s", got)
	}
	if got := report(user, ofGroup); strings.Contains(got, "a-topic") || strings.Contains(got, "a-group") || strings.Contains(got, "Layout") {
		w.t.Errorf("%s sees the group: %s", user, got)
	}
}

func tryTraffic(w *world, user string) {
	for _, query := range []string{`{}`, `{"Topic":"a-topic"}`, `{"User":"User:admin"}`} {
		req := protocol.NewDescribeClusterRequest()
		req.UnknownTags = []wire.Tag{{Number: traffic.Tag, Value: []byte(query)}}
		var got traffic.Report
		check(w.t, json.Unmarshal(wire.TagValue(w.send("broker", user, req, 1).(*protocol.DescribeClusterResponse).UnknownTags, traffic.Tag), &got))
		if !reflect.DeepEqual(got, traffic.Report{Denied: true}) {
			w.t.Errorf("%s asks %s, and gets %+v", user, query, got)
		}
	}
}

// tryMinISR expects an empty field: it tells a trait of the release, as ApiVersions does.
func tryMinISR(w *world, user string) {
	req := protocol.NewDescribeClusterRequest()
	req.UnknownTags = []wire.Tag{{Number: 20323}}
	tags := w.send("broker", user, req, 1).(*protocol.DescribeClusterResponse).UnknownTags
	if slices.ContainsFunc(tags, func(tag wire.Tag) bool { return len(tag.Value) > 0 }) {
		w.t.Errorf("%s gets %v", user, tags)
	}
	w.expectDenial("controller", user, &protocol.UsageRequest{BrokerID: 1}, 0)
}

func tryShareState(w *world, user string) {
	req := w.request(protocol.KeyReadShareGroupState, 0, commonVariants[0]).(*protocol.ReadShareGroupStateRequest)
	req.UnknownTags = []wire.Tag{{Number: 20324}}
	w.expectDenial("broker", user, req, 0)
}

func tryShareSummary(tag int) trial {
	return func(w *world, user string) {
		req := w.request(protocol.KeyReadShareGroupStateSummary, 1, commonVariants[0]).(*protocol.ReadShareGroupStateSummaryRequest)
		req.UnknownTags = []wire.Tag{{Number: tag}}
		w.expectDenial("broker", user, req, 1)
	}
}

// tryLineage claims to succeed a connection of the super user, which must stay open.
func tryLineage(w *world, user string) {
	fresh := *w
	fresh.conns = map[[2]string]rawClient{}
	client := uuid.UUID{2, user[0]}
	fresh.poseAsNode("broker", "admin", protocol.Lineage{Client: client})
	fresh.poseAsNode("broker", user, protocol.Lineage{Client: client, Generation: 1})
	if fresh.send("broker", "admin", protocol.NewApiVersionsRequest(), 0) == nil {
		w.t.Errorf("%s has closed a connection of the super user", user)
	}
}

func startStream(r *protocol.FetchRequest) { r.SetStreamUpdate(protocol.StreamUpdate{Probe: true}) }

// replicaIDs has the two that Kafka reserves, the future replica's, the node's own and a stranger's.
var replicaIDs = []int32{math.MinInt32, -3, -2, -1, 0, 1, 99}

const fetchVersion = 17

func (w *world) fetchAs(replicaID int32) *protocol.FetchRequest {
	req := w.request(protocol.KeyFetch, fetchVersion, commonVariants[0]).(*protocol.FetchRequest)
	req.ReplicaState.ReplicaId = replicaID
	return req
}

// followerFetch tries a Fetch with a private field under every replica id, for a topic and for the metadata log.
func followerFetch(addField func(*protocol.FetchRequest)) trial {
	return func(w *world, user string) {
		for _, id := range replicaIDs {
			w.expectDenial("broker", user, with(w.fetchAs(id), addField), fetchVersion)
			ofMetadata := w.fetchAs(id)
			ofMetadata.Topics[0].TopicId = uuid.UUID{15: 1}
			w.expectDenial("controller", user, with(ofMetadata, addField), fetchVersion)
		}
	}
}

func tryReplicaIDs(w *world, user string) {
	for _, id := range replicaIDs {
		old := w.request(protocol.KeyFetch, 12, commonVariants[0]).(*protocol.FetchRequest)
		offsets := w.request(protocol.KeyListOffsets, 9, commonVariants[0]).(*protocol.ListOffsetsRequest)
		epochs := w.request(protocol.KeyOffsetForLeaderEpoch, 4, commonVariants[0]).(*protocol.OffsetForLeaderEpochRequest)
		old.ReplicaId = id
		offsets.ReplicaId = id
		epochs.ReplicaId = id
		w.expectDenial("broker", user, old, 12)
		w.expectDenial("broker", user, offsets, 9)
		w.expectDenial("broker", user, epochs, 4)
	}
}

// tryFollowerFieldsAsConsumer shows that Read on a topic gives its records, and nothing of a follower's.
func tryFollowerFieldsAsConsumer(w *world) {
	const user = "TRead"
	w.poseAsNode("broker", user, protocol.Lineage{Client: uuid.UUID{3}})
	for _, id := range replicaIDs {
		w.expectDenial("broker", user, with(w.fetchAs(id), startStream), fetchVersion)
		req := with(w.fetchAs(id), (*protocol.FetchRequest).AskForMetadataOffset)
		req.SetCanStream()
		req.Topics[0].Partitions[0].SetWantsToStartOver()
		if id >= 0 {
			w.expectDenial("broker", user, req, fetchVersion)
		} else if resp := w.send("broker", user, req, fetchVersion); recordBytes(resp) == 0 || len(privateTags(reflect.ValueOf(resp))) > 0 {
			w.t.Errorf("a consumer with the replica id %d gets %+v", id, resp)
		}
	}
}

// newResponse also knows the private APIs.
func newResponse(key int16) protocol.Response {
	switch key {
	case protocol.KeyInspect:
		return new(protocol.InspectResponse)
	case protocol.KeyReport:
		return new(protocol.ReportResponse)
	case protocol.KeyUsage:
		return new(protocol.UsageResponse)
	case protocol.KeyMirror:
		return new(protocol.MirrorResponse)
	}
	return protocol.NewResponse(key)
}
