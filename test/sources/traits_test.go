package sources

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestSettingsThatKafkaRefuses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	foreign := map[string]string{"delete.retention.ms": "-1", "compression.type": "none", "cleanup.policy": "none", "segment.ms": "-1"}
	addr := w.proxy(traits{rewrite: func(_ protocol.Request, resp protocol.Response) {
		if r, ok := resp.(*protocol.DescribeConfigsResponse); ok {
			for _, result := range r.Results {
				for i, entry := range result.Configs {
					if value, isForeign := foreign[entry.Name]; isForeign {
						result.Configs[i].Value = &value
					}
				}
			}
		}
	}})
	w.produce(0, "a", "b")
	w.expect("create --topics t --source "+addr, 0)
	w.expectRecords("0=a 1=b")
	w.expect(promote, 0)
	w.expect("verify", 0, "1 equal")
	described, err := kadm.NewClient(w.client(w.destination)).DescribeTopicConfigs(t.Context(), "t")
	must(t, err)
	want := map[string]string{"delete.retention.ms": "3153600000000", "compression.type": "producer", "cleanup.policy": "delete", "retention.ms": "-1"}
	for _, c := range described[0].Configs {
		if value, ok := want[c.Key]; ok && c.MaybeValue() != value {
			t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), value)
		}
	}
}

// rewriteBatches returns a trait that replaces the records of each partition in a Fetch response.
func rewriteBatches(replace func(batches []record.Batch) []byte) func(protocol.Request, protocol.Response) {
	return func(_ protocol.Request, resp protocol.Response) {
		r, ok := resp.(*protocol.FetchResponse)
		for i := 0; ok && i < len(r.Responses); i++ {
			for j, p := range r.Responses[i].Partitions {
				var batches []record.Batch
				for b, rest, err := record.NextStored(p.Records); err == nil; b, rest, err = record.NextStored(rest) {
					batches = append(batches, b)
				}
				if len(batches) > 0 {
					r.Responses[i].Partitions[j].Records = replace(batches)
				}
			}
		}
	}
}

// merged returns one batch with the records of all.
func merged(batches []record.Batch, edit func(*record.Record)) []byte {
	b := record.NewBuilder(batches[0].BaseOffset(), record.None)
	b.SetSequence(0)
	for _, batch := range batches {
		var r record.Record
		for it := batch.Iter(new(record.Decompressor)); it.Next(&r); {
			edit(&r)
			b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers...)
		}
	}
	all, _ := b.Build()
	return all
}

func TestBatchesThatAreBuiltForEachFetch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	var isReplaced atomic.Bool
	addr := w.proxy(traits{rewrite: rewriteBatches(func(batches []record.Batch) []byte {
		return merged(batches, func(r *record.Record) {
			if isReplaced.Load() {
				r.Value = []byte("other")
			}
		})
	})})
	w.produce(0, "a", "b", "c")
	w.expect("create --topics t --source "+addr, 0)
	w.expectRecords("0=a 1=b 2=c")
	w.expect("pause", 0)
	w.produce(0, "d", "e")
	w.expect("resume", 0)
	w.await("t-0 copying 1 5 5 0")
	w.expectRecords("0=a 1=b 2=c 3=d 4=e")
	w.expect("verify", 0, "1 equal")

	w.expect("pause", 0)
	w.produce(0, "f")
	isReplaced.Store(true)
	w.expect("resume", 0)
	w.await("it differs from the mirror at offset 4")
}

func TestResponsesThatBeginBeforeTheFetchOffset(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	var mu sync.Mutex
	var seen []record.Batch
	addr := w.proxy(traits{rewrite: rewriteBatches(func(batches []record.Batch) (all []byte) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen[:batches[0].BaseOffset()], batches...)
		for _, b := range seen {
			all = append(all, b...)
		}
		return all
	})})
	w.produce(0, "a", "b")
	w.expect("create --topics t --source "+addr, 0)
	w.expectRecords("0=a 1=b")
	w.produce(0, "c")
	w.await("t-0 copying 1 3 3 0")
	w.expect("pause", 0)
	w.produce(0, "d")
	w.expect("resume", 0)
	w.await("t-0 copying 1 4 4 0")
	w.expectRecords("0=a 1=b 2=c 3=d")
}

// withoutValue drops the batches whose first record has a value.
func withoutValue(value string) func(protocol.Request, protocol.Response) {
	return rewriteBatches(func(batches []record.Batch) []byte {
		shown := []byte{}
		for _, b := range batches {
			var r record.Record
			if it := b.Iter(new(record.Decompressor)); it.Next(&r) && string(r.Value) != value {
				shown = append(shown, b...)
			}
		}
		if len(shown) == 0 {
			<-time.After(20 * time.Millisecond) // in place of the wait for records
		}
		return shown
	})
}

// produceAt writes a record with a timestamp. ListOffsets does not find one that is older than its predecessor.
func (w *world) produceAt(value string, timestamp time.Time) {
	must(w.t, w.producer.ProduceSync(w.t.Context(), &kgo.Record{Topic: "t", Value: []byte(value), Timestamp: timestamp}).FirstErr())
}

func TestLastOffsetWithoutABatch(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	w := newWorld(t, 1)
	addr, earlier := w.proxy(traits{rewrite: withoutValue("fence")}), time.Now().Add(-time.Minute)
	w.produce(0, "a")
	w.produceAt("fence", earlier)
	w.expect("create --topics t --source "+addr, 0)
	const advice = "run ottla mirror alter --mirror m --skip-hidden-offsets"
	w.await(advice)
	w.expect("plan", 1, "no records for offsets 1 to 1", advice)
	w.expect("alter --skip-hidden-offsets", 0)
	w.await("t-0 copying 1 2 2 0")

	w.expect("pause", 0)
	w.produceAt("fence", earlier)
	w.expect("resume", 0)
	w.await("t-0 copying 1 3 3 0")

	w.expect("pause", 0)
	w.produce(0, "b")
	w.produceAt("fence", earlier)
	w.expect("resume", 0)
	w.expect(promote, 0)
	w.expect("verify", 0, "1 equal")
	must(t, w.client(w.destination).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("c")}).FirstErr())
	w.expectRecords("0=a 3=b 5=c")
}

// A slow read from a remote tier gives empty responses too.
func TestSlowRecordIsNoHiddenOffset(t *testing.T) {
	t.Parallel()
	for name, isRemote := range map[string]bool{"found by its timestamp": false, "below the local log": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const earliestLocal = -4
			w, hide := newWorld(t, 1), withoutValue("slow")
			var probes atomic.Int32
			addr := w.proxy(traits{rewrite: func(req protocol.Request, resp protocol.Response) {
				if r, ok := req.(*protocol.ListOffsetsRequest); ok && r.Topics[0].Partitions[0].Timestamp == earliestLocal {
					if probes.Add(1); isRemote {
						resp.(*protocol.ListOffsetsResponse).Topics[0].Partitions[0].Offset = 2
					}
				}
				if probes.Load() < 2 {
					hide(req, resp)
				}
			}})
			now := time.Now()
			w.produceAt("a", now)
			if !isRemote {
				now = now.Add(time.Millisecond)
			}
			w.produceAt("slow", now)
			w.expect("create --skip-hidden-offsets --topics t --source "+addr, 0)
			w.await("t-0 copying 1 2 2 0")
			if probes.Load() < 2 {
				t.Fatal("the mirror has passed a record that it never got")
			}
			w.expectRecords("0=a 1=slow")
		})
	}
}

func TestThrottleTimeIsHonouredAndShown(t *testing.T) {
	t.Parallel()
	const throttle = 1100 * time.Millisecond
	w := newWorld(t, 1)
	var mu sync.Mutex
	var throttled *protocol.FetchRequest
	var mutedUntil time.Time
	addr := w.proxy(traits{intercept: func(req protocol.Request) protocol.Response {
		mu.Lock()
		defer mu.Unlock()
		switch r, ok := req.(*protocol.FetchRequest); {
		case !ok || r.MaxWaitMs == 0:
		case throttled == nil:
			throttled, mutedUntil = r, time.Now().Add(throttle)
			return &protocol.FetchResponse{ThrottleTimeMs: int32(throttle.Milliseconds())}
		case time.Now().Before(mutedUntil):
			t.Error("the mirror fetches during its throttle time")
		case r.SessionId == 0 && r.MaxBytes >= throttled.MaxBytes:
			t.Error("the mirror asks for as much as before")
		}
		return nil
	}})
	w.produce(0, "a")
	w.expect("create --topics t --source "+addr, 0)
	w.await("t-0 copying 1 1 1 0")
	w.expect("describe", 0, "a quota of the source throttles the mirror, last by 1.1s")
}

func TestThrottledCheckIsNotOvertaken(t *testing.T) {
	t.Parallel()
	const throttle = 300 * time.Millisecond
	w := newWorld(t, 1)
	var mutedUntil atomic.Int64
	addr := w.proxy(traits{rewrite: func(_ protocol.Request, resp protocol.Response) {
		if r, ok := resp.(*protocol.MetadataResponse); ok && mutedUntil.CompareAndSwap(0, time.Now().Add(throttle).UnixNano()) {
			r.ThrottleTimeMs = int32(throttle.Milliseconds())
		} else if time.Now().UnixNano() < mutedUntil.Load() {
			t.Errorf("the mirror has asked for a %T during its throttle time", resp)
		}
	}})
	w.expect("create --dry-run --topics t --source "+addr, 0)
}

func TestFewConnections(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	for _, limit := range []int32{2, 5} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			t.Parallel()
			const partitions = 16
			w := newWorld(t, partitions)
			for i := range int32(partitions) {
				w.produce(i, "a")
			}
			// The bootstrap address is another name of the same broker.
			w.expect("create --topics t --source "+strings.Replace(w.proxy(traits{maxConnections: limit}), "127.0.0.1", "localhost", 1), 0)
			w.read(partitions)
			w.expect("describe", 0, "refuses further connections, so the mirror fetches over")
			w.expect(promote, 0)
		})
	}
}

// A broker with outdated metadata closes each connection that asks for a partition that it has lost.
func TestClosedConnectionIsNoLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	var toClose atomic.Int32
	w.produce(0, "a")
	w.expect("create --topics t --source "+w.proxy(traits{closes: func(req protocol.Request) bool {
		fetch, ok := req.(*protocol.FetchRequest)
		return ok && len(fetch.Topics) > 0 && fetch.Topics[0].Partitions[0].Partition == 1 && toClose.Add(-1) >= 0
	}}), 0)
	w.await("t-0 copying 1 1 1 0")
	toClose.Store(2) // the second is the first request of a new connection
	for offset := 1; offset <= 3; offset++ {
		w.produce(1, "b")
		w.await(fmt.Sprintf("t-1 copying 1 %d %[1]d 0", offset))
		w.produce(0, "a")
		w.await(fmt.Sprintf("t-0 copying 1 %d %[1]d 0", offset+1))
	}
	if toClose.Load() > 0 {
		t.Fatal("the proxy has not closed two connections")
	}
	if out := w.expect("describe", 0); strings.Contains(out, "refuses further connections") {
		t.Error(out)
	}
}

func TestOldVersionsOfTheAPIs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 1, -1)
	w.produce(0, "a", "b")
	must(t, kadm.NewClient(w.producer).CommitAllOffsets(t.Context(), "g", offsets))
	for text, versions := range map[string]map[int16]int16{
		"serves Fetch only up to version 4, and a mirror needs version 5": {protocol.KeyFetch: 4},
		"does not serve Metadata, so it is no broker":                     {protocol.KeyMetadata: -1},
		"DescribeConfigs up to version 4, which a mirror needs":           {protocol.KeyDescribeConfigs: -1},
	} {
		w.expect("create --topics t --source "+w.proxy(traits{maxVersions: versions}), 1, text)
	}
	w.expect("create --topics t --source "+w.proxy(traits{maxVersions: map[int16]int16{
		protocol.KeyFetch: 6, protocol.KeyMetadata: 5, protocol.KeyListOffsets: 2, protocol.KeyDescribeConfigs: 1,
		protocol.KeyListGroups: 1, protocol.KeyDescribeGroups: 1, protocol.KeyOffsetFetch: 3,
	}}), 0)
	w.expectRecords("0=a 1=b")
	w.produce(0, "c")
	w.expect(promote, 0)
	w.expect("verify", 0, "2 equal")
	copied, err := kadm.NewClient(w.client(w.destination)).FetchOffsets(t.Context(), "g")
	if commit, _ := copied.Lookup("t", 0); err != nil || commit.At != 1 {
		t.Errorf("the group has offset %d, %v", commit.At, err)
	}
}

func TestAdvertisedAddressOfTheDestination(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	port := netip.MustParseAddrPort(w.destination.Addrs()[0]).Port()
	w.expect("create --topics t --source "+w.proxy(traits{advertisedPort: int32(port)}), 1,
		fmt.Sprintf("advertises a broker at 127.0.0.1:%d, but another cluster responds there", port), "advertised.listeners")
}
