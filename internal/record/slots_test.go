package record

import (
	"testing"
	"testing/synctest"
)

func TestEachReleasedSlotAdmitsOneWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, admitted := newSlots(2), make(chan struct{}, 5)
		for range cap(admitted) {
			go func() { s.acquire(); admitted <- struct{}{} }()
		}
		for want := 2; want <= cap(admitted); want++ {
			if synctest.Wait(); len(admitted) != want {
				t.Errorf("%d are admitted, want %d", len(admitted), want)
			}
			s.release()
		}
	})
}
