package sharepartition

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The acknowledgement types.
const (
	ackGap int8 = iota // there is no record at the offset
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

// ackBatch has one type for all its offsets, or one for each.
type ackBatch = protocol.ShareFetchRequestAcknowledgementBatch

func validateAcks(batches []ackBatch, renewal bool) error {
	previous := int64(-1)
	for _, b := range batches {
		types := b.AcknowledgeTypes
		if b.FirstOffset <= previous || b.FirstOffset > b.LastOffset || len(types) != 1 && b.LastOffset-b.FirstOffset != int64(len(types)-1) ||
			slices.Min(types) < ackGap || slices.Max(types) > ackRenew || slices.Max(types) == ackRenew && !renewal {
			return kerr.InvalidRequest
		}
		previous = b.LastOffset
	}
	return nil
}

// acknowledge applies all batches or none. Offsets below the start offset are ignored.
// Errors: INVALID_RECORD_STATE, INVALID_REQUEST, those of the write.
func (p *partition) acknowledge(member string, batches []ackBatch, done func(error)) {
	for _, b := range batches {
		if err := p.checkAck(member, b); err != nil {
			p.tidy()
			done(err)
			return
		}
	}
	for _, b := range batches {
		for i, types := 0, b.AcknowledgeTypes; i < len(types); {
			from, to, kind := b.FirstOffset+int64(i), b.LastOffset+1, types[i]
			for i < len(types) && types[i] == kind {
				i++
			}
			if i < len(types) {
				to = b.FirstOffset + int64(i)
			}
			for s := range p.between(from, to) {
				p.applyAck(s, member, kind)
			}
		}
	}
	p.save(done)
}

func (p *partition) checkAck(member string, b ackBatch) error {
	notHeld := func(offset int64) error {
		return coordinator.Errorf(kerr.InvalidRecordState, "The member has not acquired offset %d, or its lock has expired.", offset)
	}
	switch {
	case !p.ready, b.LastOffset >= p.end && len(p.spans) == 0:
		return notHeld(b.LastOffset)
	case b.LastOffset >= p.end:
		return coordinator.Errorf(kerr.InvalidRequest, "Offset %d was not delivered.", b.LastOffset)
	case slices.Contains(b.AcknowledgeTypes, ackRenew) && strings.EqualFold(p.setting(renewalEnabled), "false"):
		return coordinator.Errorf(kerr.InvalidRecordState, "share.renew.acknowledge.enable is false for this group.")
	}
	for s := range p.between(b.FirstOffset, b.LastOffset+1) {
		if s.owner != member && s.ackedBy != member {
			return notHeld(s.first)
		}
	}
	return nil
}

func (p *partition) applyAck(s *span, member string, kind int8) {
	if s.state != acquired { // the member repeats an acknowledgement that has timed out
		return
	}
	switch kind {
	case ackAccept:
		s.become(acknowledged)
	case ackRelease:
		p.release(s)
	case ackReject:
		p.giveUp(s, true)
	case ackRenew:
		s.deadline = p.newLock()
		return
	default:
		s.become(archived)
	}
	s.ackedBy = member
	if s.state.final() {
		p.countFinish()
	}
}
