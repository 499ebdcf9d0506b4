package admission

const (
	// handlerSlots is about as many as there are turns for 1 MB of metadata on a small node. With far fewer, a crowd on a
	// busy node would wait for holders that wait for a core. With far more, the quorum would wait among them.
	handlerSlots = 16
	// A request takes a further slot for each slotElements array elements, such as the topics whose configs it lists.
	slotElements = 256
)

// Slots bounds how many handlers of one API run at once, and serves the others in their order of arrival. It is for
// responses whose size is unknown until they are built. Nil Slots, and connections without an Account, have no bound.
type Slots struct {
	// Requests that take one slot have their own, so that they do not wait behind the others.
	small, large turns
}

// NewSlots returns Slots that are all free. The last request that enters may take more than are left.
func NewSlots() *Slots {
	return &Slots{small: turns{limit: handlerSlots - 1}, large: turns{limit: handlerSlots - 1}}
}

// Enter blocks a connection's reader until its request has its slots, which the end of the Turn frees. It returns false if
// the connection closed first.
func (s *Slots) Enter(a *Account, elements int) (_ *Turn, isOpen bool) {
	if s == nil || a == nil {
		return nil, true
	}
	q := &s.small
	if elements >= slotElements {
		q = &s.large
	}
	t := q.join(int64(1 + elements/slotElements))
	select {
	case <-t.granted:
		return t, true
	default:
	}
	if !t.await(a) {
		return nil, false
	}
	return t, true
}
