package zones

import (
	"slices"
	"testing"
	"time"
)

func ids(packets []heldPacket) (list []uint32) {
	for _, p := range packets {
		list = append(list, p.id)
	}
	return list
}

// A packet waits for those before it on its own link only, and a full link drops packets.
func TestScheduleAppliesDelayAndRate(t *testing.T) {
	const ms = time.Millisecond
	s := schedule{link: Link{RoundTrip: 20 * ms, Rate: 1_000_000}}
	for id := range uint32(5) { // each takes 8 ms to send
		if got, want := s.add(packet{id: id, from: 1, to: 2, size: 8000}, 0), id < 3; got != want {
			t.Errorf("packet %d accepted: %t, want %t", id, got, want)
		}
	}
	s.add(packet{id: 9, from: 2, to: 1, size: 1000}, ms)
	for _, step := range []struct {
		by   time.Duration
		want []uint32
	}{{12*ms - 1, nil}, {12 * ms, []uint32{9}}, {26 * ms, []uint32{0, 1}}, {time.Hour, []uint32{2}}} {
		if got := ids(s.takeDue(step.by)); !slices.Equal(got, step.want) {
			t.Errorf("due by %v: %v, want %v", step.by, got, step.want)
		}
	}
}
