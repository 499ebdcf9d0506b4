package replica

import (
	"strconv"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
)

func brokerSetting(broker int32, name, value string) metadata.Record {
	r := metadata.NewConfigRecord()
	r.ResourceType, r.ResourceName, r.Name, r.Value = int8(image.ResourceBroker), strconv.Itoa(int(broker)), name, &value
	return r
}

// copyFor lets a follower fetch topic t from its start for some time, and returns how many bytes it got.
func (w *world) copyFor(replica int32, time time.Duration) (bytes int) {
	p, _ := w.Partition(TopicPartition{Topic: "t"})
	offset := int64(0)
	for end := w.sim.Now() + time; w.sim.Now() < end; {
		out := w.fetch(replica, 500*1e6, 1, part("t", offset))
		w.sim.RunUntil(2*1e9, func() bool { return out.times > 0 })
		bytes += out.bytes[0]
		size := len(records(100))
		if out.bytes[0]%size != 0 {
			w.t.Fatalf("%d bytes are no whole batches", out.bytes[0])
		}
		if offset += int64(out.bytes[0] / size * 100); offset >= p.Log().EndOffset() {
			w.t.Fatal("there was not enough to copy")
		}
		w.sim.RunFor(1e6)
	}
	return bytes
}

func TestTheLeadersThrottle(t *testing.T) {
	const rate, seconds = 20_000, 20
	w, _ := newISRWorld(t)
	createWithISR(w, 1, 2)
	for range 2 * rate * seconds / len(records(100)) {
		w.produce("t", AcksLeader, 0, 100)
	}
	full := w.fetch(3, 0, 1, part("t", 0)).bytes[0]
	if full < 10*rate {
		t.Fatalf("without a throttle there were %d bytes", full)
	}
	w.replay(brokerSetting(1, "leader.replication.throttled.rate", strconv.Itoa(rate)))
	if n := w.fetch(3, 0, 1, part("t", 0)).bytes[0]; n != full {
		t.Errorf("%d bytes of a replica that is not among the throttled ones, expected %d", n, full)
	}
	for _, list := range []string{"*", "1:1,0:1"} {
		w.replay(setting("t", "leader.replication.throttled.replicas", list))
		w.sim.RunFor(time.Minute) // what has not been used for long is not saved up
		if n := w.copyFor(3, seconds*time.Second); n < rate*seconds*95/100 || n > rate*seconds*110/100 {
			t.Errorf("%s: copied %d bytes in %d s at a rate of %d", list, n, seconds, rate)
		}
	}
	if n := w.fetch(2, 0, 1, part("t", 0)).bytes[0]; n != full {
		t.Errorf("%d bytes of a follower in sync, expected %d: it is counted and never held", n, full)
	}
	if n := w.fetch(3, 0, 1, part("t", 0)).bytes[0]; n != 0 {
		t.Errorf("%d bytes of one that is not, although the account is overdrawn", n)
	}
	w.sim.RunFor(12 * time.Second)
	if n := w.fetch(3, 0, 1, part("t", 0)).bytes[0]; n == 0 {
		t.Error("still held after all windows are over")
	}
	w.replay(setting("t", "leader.replication.throttled.replicas", "0:2,1:1"))
	if n := w.fetch(3, 0, 1, part("t", 0)).bytes[0]; n != full {
		t.Errorf("%d bytes although the list names other replicas, expected %d", n, full)
	}
}

// A throttled fetch waits as if there were no records, so the follower does not spin.
func TestAThrottledFetchWaits(t *testing.T) {
	w, _ := newISRWorld(t)
	createWithISR(w, 1, 2)
	w.produce("t", AcksLeader, 0, 100)
	w.replay(brokerSetting(1, "leader.replication.throttled.rate", "0"), setting("t", "leader.replication.throttled.replicas", "*"))
	begin := w.sim.Now()
	out := w.fetch(3, 500*time.Millisecond, 1, part("t", 0))
	w.produce("t", AcksLeader, 0, 100)
	w.sim.RunFor(time.Second)
	out.check(t, 0, nil, 0, 0)
	if out.at-begin != 500*time.Millisecond {
		t.Errorf("answered after %v", out.at-begin)
	}
}

// A broker's own rate overrides the cluster default, and a huge rate throttles nothing.
func TestBrokerRateOverridesClusterDefault(t *testing.T) {
	w, _ := newISRWorld(t)
	createWithISR(w, 1, 2)
	w.produce("t", AcksLeader, 0, 100)
	w.replay(setting("t", "leader.replication.throttled.replicas", "*"))
	all := brokerSetting(0, "leader.replication.throttled.rate", "0").(*metadata.ConfigRecord)
	all.ResourceName = ""
	for _, c := range []struct {
		setting metadata.Record
		copied  bool
	}{
		{all, false},
		{brokerSetting(1, "leader.replication.throttled.rate", "9223372036854775806"), true},
		{brokerSetting(1, "leader.replication.throttled.rate", "0"), false},
	} {
		w.replay(c.setting)
		w.sim.RunFor(time.Minute)
		if n := w.fetch(3, 0, 1, part("t", 0)).bytes[0]; (n > 0) != c.copied {
			t.Errorf("%d bytes with %v", n, c.setting)
		}
	}
}
