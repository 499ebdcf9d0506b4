package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// recorder notes the first byte of each frame.
type recorder struct{ frames []byte }

func (r *recorder) Opened(env.Conn)        {}
func (r *recorder) Closed(env.Conn, error) {}

func (r *recorder) Message(_ env.Conn, b *env.Buffer) {
	r.frames = append(r.frames, b.B[0])
	b.Release()
}

func TestACutDoesNotReorderTheFramesOnTheirWay(t *testing.T) {
	const frames, delay = 100, 40 * time.Millisecond
	for _, cutFor := range []time.Duration{delay / 4, 2 * delay} {
		w := NewWorld(1, Options{})
		sender, receiver, got := w.NewNode("a"), w.NewNode("b"), new(recorder)
		if _, err := receiver.Net().Listen(":1", env.ListenOptions{MaxMessage: 1}, func(env.Conn) env.Handler { return got }); err != nil {
			t.Fatal(err)
		}
		w.SetShape("a", "b", Shape{Delay: delay})
		conn := sender.Net().Dial("b:1", env.DialOptions{}, new(recorder))
		w.RunFor(time.Second)
		w.After(delay, "cut", func() { w.Cut("a", "b") })
		w.After(delay+cutFor, "heal", func() { w.Heal("a", "b") })
		for i := range byte(frames) {
			conn.Send(env.Outgoing{Parts: []env.Part{{Bytes: []byte{i}}}})
			w.RunFor(2 * time.Millisecond)
		}
		if w.RunFor(5 * time.Second); len(got.frames) != frames || !slices.IsSorted(got.frames) {
			t.Errorf("after a cut of %s, the frames arrived as %v", cutFor, got.frames)
		}
	}
}
