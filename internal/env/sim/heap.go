package sim

import "time"

// event is a function scheduled at a virtual time.
type event struct {
	at    time.Duration
	seq   uint64 // creation order, which breaks ties between equal times
	node  *Node  // the node that runs it; nil for an event of the world
	kind  string
	name  string
	fn    func()
	index int  // position in the heap, or -1
	held  bool // deferred because its machine is frozen
}

func (ev *event) machine() *machine {
	if ev.node == nil {
		return nil
	}
	return ev.node.m
}

func (ev *event) before(other *event) bool {
	return ev.at < other.at || ev.at == other.at && ev.seq < other.seq
}

// heap is a min-heap of events, ordered by time.
type heap []*event

func (h heap) peek() *event {
	if len(h) == 0 {
		return nil
	}
	return h[0]
}

func (h *heap) push(ev *event) {
	ev.index = len(*h)
	*h = append(*h, ev)
	h.up(ev.index)
}

func (h *heap) pop() *event {
	if len(*h) == 0 {
		return nil
	}
	first := (*h)[0]
	h.remove(first)
	return first
}

// remove takes an event out of the heap, and reports whether it was in the heap.
func (h *heap) remove(ev *event) bool {
	i := ev.index
	if i < 0 {
		return false
	}
	last := len(*h) - 1
	h.swap(i, last)
	(*h)[last] = nil
	*h = (*h)[:last]
	ev.index = -1
	if i < last {
		h.down(i)
		h.up(i)
	}
	return true
}

func (h heap) swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h heap) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !h[i].before(h[parent]) {
			return
		}
		h.swap(i, parent)
		i = parent
	}
}

func (h heap) down(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].before(h[least]) {
				least = child
			}
		}
		if least == i {
			return
		}
		h.swap(i, least)
		i = least
	}
}

// timer is a handle that cancels an event.
type timer struct {
	w  *World
	ev *event
}

func (t timer) Stop() bool {
	if t.ev.held {
		t.ev.held = false
		return true
	}
	return t.w.events.remove(t.ev)
}
