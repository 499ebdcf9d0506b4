package admission

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// respond queues a large response that has one byte set, and returns what the client would get.
func (r *reader) respond(at int, value byte) (sent func() []byte, written func()) {
	turn := r.AwaitTurn(largeBytes)
	buf := env.NewBuffer(largeBytes)
	clear(buf.B)
	buf.B[at] = value
	head, tail := r.Share(turn, buf)
	charge := int64(cap(head.B))
	r.Queued(charge)
	turn.Queued(charge)
	turn.Handled()
	return func() []byte { return slices.Concat(head.B, tail) }, func() {
		r.Written(charge)
		turn.Written()
		if tail != nil {
			r.Unshare()
		}
		head.Release()
	}
}

func TestEveryClientGetsItsOwnBytes(t *testing.T) {
	env.Poison.Store(true)
	synctest.Test(t, func(t *testing.T) {
		g, random := turnGate(), rand.New(rand.NewPCG(1, 2))
		readers := []*reader{newReader(g), newReader(g), newReader(g)}
		var unread []func()
		for range 2000 {
			at := []int{0, smallHead, random.IntN(largeBytes / headShare), largeBytes / headShare, largeBytes - 1}[random.IntN(5)]
			value := byte(random.IntN(2))
			sent, written := readers[random.IntN(len(readers))].respond(at, value)
			unread = append(unread, func() {
				want := make([]byte, largeBytes)
				want[at] = value
				if !bytes.Equal(sent(), want) {
					t.Fatalf("the response with %d at byte %d has changed", value, at)
				}
				written()
			})
			for len(unread) > random.IntN(6) {
				i := random.IntN(len(unread))
				unread[i]()
				unread = slices.Delete(unread, i, i+1)
			}
		}
		for _, read := range unread {
			read()
		}
		expectIdle(t, g)
		if m := g.memory; m.responses.Load() != 0 || len(m.bodies.byLength) != 0 || readers[0].unsent.Load() != 0 {
			t.Errorf("%d bytes and %d bodies are left", m.responses.Load(), len(m.bodies.byLength))
		}
	})
}

func TestEqualResponsesTakeTheRoomOfOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := turnGate(), time.Now()
		for i := range 1000 {
			newReader(g).respond(3, byte(i)) // as with a correlation id
		}
		waited := time.Since(began)
		time.Sleep(time.Minute)
		if m := g.memory; waited > 0 || m.evicted.Load() > 0 || m.responses.Load() > largeBytes+1000*2*smallHead {
			t.Errorf("clients waited %v, %d were closed, and the others hold %d bytes", waited, m.evicted.Load(), m.responses.Load())
		}
	})
}

func TestStalledReadersCannotKeepOldBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		for version := range 50 {
			for range 20 { // each holds less than progressBytes of its body
				r := newReader(g)
				_, written := r.respond(largeBytes-1, byte(version))
				defer r.Abort(nil)
				go func() {
					<-r.closed
					written()
				}()
			}
		}
		time.Sleep(time.Minute)
		if held := g.memory.responses.Load(); held > responseLimit || held < responseLimit/4 {
			t.Errorf("stalled readers hold %d bytes", held)
		}
	})
}
