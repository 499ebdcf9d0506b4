package admission

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestSlotsServeInOrderAndSkipClosedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slots := turnGate(), NewSlots()
		entered := make(chan int, handlerSlots+3)
		var readers []*reader
		held := make([]*Turn, handlerSlots+3)
		for i := range handlerSlots + 3 {
			r := newReader(g)
			readers = append(readers, r)
			go func() {
				if turn, isOpen := slots.Enter(r.Account, slotElements-1); isOpen {
					held[i] = turn
					entered <- i
				}
			}()
			synctest.Wait()
		}
		if len(entered) != handlerSlots {
			t.Fatalf("%d handlers run, want %d", len(entered), handlerSlots)
		}
		readers[handlerSlots].Abort(nil)
		synctest.Wait()
		var later []int
		for i := range handlerSlots {
			<-entered
			held[i].End()
			synctest.Wait()
		}
		for len(entered) > 0 {
			later = append(later, <-entered)
		}
		if want := []int{handlerSlots + 1, handlerSlots + 2}; !slices.Equal(later, want) {
			t.Errorf("then %v have entered, want %v", later, want)
		}
	})
}

// The configs of 5,000 topics take 100 MB while they are listed, so a small node cannot build 16 such responses at once.
func TestALargeListingTakesSeveralSlots(t *testing.T) {
	for elements, want := range map[int]int{200: handlerSlots, 600: 6, 5000: 1} {
		synctest.Test(t, func(t *testing.T) {
			g, slots := turnGate(), NewSlots()
			entered := make(chan bool, 2*handlerSlots)
			for range cap(entered) {
				r := newReader(g)
				defer r.Abort(nil)
				go func() {
					_, isOpen := slots.Enter(r.Account, elements)
					entered <- isOpen
				}()
			}
			synctest.Wait()
			if len(entered) != want {
				t.Errorf("%d handlers of %d elements run, want %d", len(entered), elements, want)
			}
		})
	}
}

func TestASmallListingDoesNotWaitBehindLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, slots := turnGate(), NewSlots()
		entered := make(chan int, 3)
		for _, elements := range []int{5000, 5000, 1} {
			r := newReader(g)
			defer r.Abort(nil)
			go func() {
				slots.Enter(r.Account, elements)
				entered <- elements
			}()
			synctest.Wait()
		}
		if len(entered) != 2 || <-entered+<-entered != 5001 {
			t.Error("the first large request and the small one should run, and no other")
		}
	})
}
