package requests

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/search"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// privateCase is a request of a private API. Those have no schema, so the arrays are found in the Go type of the body.
type privateCase struct {
	addr    string
	body    reflect.Value
	request func() protocol.Request // from the body's current value
}

func plainCase(addr string, req protocol.Request) privateCase {
	return privateCase{addr, reflect.ValueOf(req), func() protocol.Request { return req }}
}

func mirrorCase[T any](addr string, op protocol.MirrorOp, body T) privateCase {
	return privateCase{addr, reflect.ValueOf(&body), func() protocol.Request { return mirrorapi.Request(op, body) }}
}

func inspectCase[T any](n loadedNode, query string, arg T) privateCase {
	return privateCase{n.Bootstrap, reflect.ValueOf(&arg), func() protocol.Request {
		text, err := json.Marshal(arg)
		is(n.t, "error of Marshal", err, nil)
		return &protocol.InspectRequest{Query: fmt.Appendf(nil, `{"Query":%q,"Arg":%s}`, query, text)}
	}}
}

// privateCases creates a mirror, and returns requests that name it and the node's large state.
func (n loadedNode) privateCases() []privateCase {
	other := servertest.New(n.t)
	other.FormatWith("-t", "AAAAAAAAAAAAAAAAAAAAAg")
	source, topics := run(n.t, other), []string{"mirrored"}
	source.create(topics[0], 20)
	spec := mirrorapi.Spec{Mirror: "m", Source: []string{source.Bootstrap}, Topics: &topics[0]}
	p := n.dial()
	p.send(0, mirrorapi.Request(protocol.MirrorCreate, spec))
	if plan := p.frame(); !bytes.Contains(plan, []byte(`"name":"mirrored"`)) {
		n.t.Fatalf("the mirror was not created: %q", plan)
	}
	n.eventually("the mirror has its topic", func() bool {
		p.send(0, mirrorapi.Request(protocol.MirrorDescribe, mirrorapi.Name{}))
		return bytes.Contains(p.frame(), []byte(`"topic":"mirrored"`))
	})
	epoch, err := strconv.ParseInt(regexp.MustCompile(`brokerEpoch=(\d+)`).FindStringSubmatch(n.Log())[1], 10, 64)
	is(n.t, "error of the broker epoch", err, nil)
	id, name := protocol.PartitionID{TopicID: n.topic}, storage.TopicPartition{Topic: large}
	return []privateCase{
		inspectCase(n, "topics", []string{large}),
		inspectCase(n, "load", []storage.TopicPartition{name}),
		inspectCase(n, "timestamps", []inspect.Place{{TopicPartition: name}}),
		inspectCase(n, "list-records", search.Scan{Topic: large, MaxBytes: 1 << 20, Positions: []search.Position{{Before: 200}}}),
		plainCase(n.Controller, &protocol.ReportRequest{BrokerID: 1, BrokerEpoch: epoch, Logs: []protocol.ReportedLog{{PartitionID: id}}}),
		plainCase(n.Controller, &protocol.ReportRequest{BrokerID: 1, BrokerEpoch: epoch, Health: protocol.BrokerHealth{HandOvers: []protocol.PartitionID{id}}}),
		plainCase(n.Controller, &protocol.UsageRequest{BrokerID: 1, BrokerEpoch: epoch, Dirs: []protocol.DirUsage{{Logs: []protocol.LogUsage{{PartitionID: id}}}}}),
		mirrorCase(n.Controller, protocol.MirrorWrite, mirrorledger.Change{
			Mirror: "other", ValidateOnly: true, Groups: []mirrorledger.GroupChange{{ID: large}}, ACLs: new(mirrorledger.ACLChange),
			Topics: []mirrorledger.TopicChange{{Name: "new", After: &mirrorledger.Topic{Mirror: "other"}, Partitions: 1, ReplicationFactor: 1}},
		}),
		mirrorCase(n.Bootstrap, protocol.MirrorStatus, mirrorapi.Query{Mirror: "m", Topics: topics}),
		mirrorCase(n.Bootstrap, protocol.MirrorCopyGroups, mirrorapi.Query{Mirror: "m", Topics: topics}),
		mirrorCase(n.Bootstrap, protocol.MirrorPlan, mirrorapi.Cutover{Mirror: "m", Topics: topics, Force: true}),
		mirrorCase(n.Bootstrap, protocol.MirrorPromote, mirrorapi.Promotion{Mirror: "m", Topics: topics, Force: true}),
		mirrorCase(n.Bootstrap, protocol.MirrorApplyRetention, mirrorapi.Retention{Mirror: "m", Topics: topics, DryRun: true}),
	}
}

// lengthenEach gives one array below v after the other count elements, first equal and then distinct, and calls send.
func lengthenEach(v reflect.Value, path string, count int, send func(what string)) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		lengthenEach(v.Elem(), path, count, send)
	case kind == reflect.Struct:
		for i := range v.NumField() {
			lengthenEach(v.Field(i), path+"."+v.Type().Field(i).Name, count, send)
		}
	case kind == reflect.Slice && v.CanSet() && v.Type().Elem().Kind() != reflect.Uint8:
		original, long := v.Slice(0, v.Len()), reflect.MakeSlice(v.Type(), count, count)
		for i := range count {
			reflect.Copy(long.Slice(i, i+1), original)
		}
		v.Set(long)
		send(path + ", " + string(repeated))
		for i := 1; i < count; i++ {
			makeDistinct(long.Index(i), i)
		}
		send(path + ", " + string(distinct))
		v.SetLen(1)
		lengthenEach(v.Index(0), path, count, send)
		v.Set(original)
	}
}

// makeDistinct changes the first name or number in v, and reports whether there is one.
func makeDistinct(v reflect.Value, serial int) (isChanged bool) {
	switch {
	case v.Kind() == reflect.String:
		v.SetString(v.String() + strconv.Itoa(serial))
		return true
	case v.CanInt():
		v.SetInt(v.Int() + int64(serial))
		return true
	case v.Kind() == reflect.Struct:
		for i := 0; i < v.NumField() && !isChanged; i++ {
			isChanged = makeDistinct(v.Field(i), serial)
		}
	}
	return isChanged
}

// checkPrivateCosts is checkCosts for the APIs that no listener advertises.
func checkPrivateCosts(t *testing.T, elements int) {
	onlyOurs(t)
	n := startWithLargeState(t)
	cases, sent := n.privateCases(), 0
	for key := range int16(math.MaxInt16) {
		if protocol.IsPrivate(key) && !slices.ContainsFunc(cases, func(c privateCase) bool { return c.request().APIKey() == key }) {
			t.Errorf("%s has no case", protocol.Lookup(key).Name)
		}
	}
	for _, c := range cases {
		p := dial(t, c.addr)
		lengthenEach(c.body, c.body.Type().String(), elements, func(what string) {
			const maxStateBytes = 64 << 10
			frame := encoded(t, 0, 1, c.request())
			p.write(frame)
			sent++
			if got, allowed := len(p.frame()), 3*len(frame)+maxStateBytes; got > allowed {
				t.Errorf("%s: a request of %d bytes gets %d, want at most %d", what, len(frame), got, allowed)
			}
			if peak := n.proc("VmHWM") >> 10; peak >= 400 {
				t.Fatalf("%s: the node has taken %d MiB", what, peak)
			}
		})
	}
	t.Logf("peak RSS after %d requests: %d MiB", sent, n.proc("VmHWM")>>10)
}

func TestCostOfPrivateRequests(t *testing.T) {
	t.Parallel()
	checkPrivateCosts(t, 600)
}
