package share

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// A partition's new leader reads a share-partition only when a member fetches. This file has it write the dead letters that
// wait in the stored state, also without members, and before an administrator's change discards that state.

// Two private tagged fields of ReadShareGroupStateSummary, which Kafka skips.
const (
	// waitingTag asks for State.WaitingLetters. In the response it has their sum over all partitions, as a varint.
	waitingTag = 20390
	// resumeTag sends the request to the partition's leader instead, which calls Leader.ResumeDeadLetters. Its value is
	// empty unless the letters are urgent. In the response it has the obstacle.
	resumeTag = 20391
)

// The delivery states in which a record can wait for its letter.
const available, archiving = 0, 3

const (
	resumeInterval = 5 * time.Second
	// lettersTimeout is how long an administrator's change waits for letters. It is well below the clients' request.timeout.ms.
	lettersTimeout = 12 * time.Second
	lettersPoll    = 250 * time.Millisecond
)

// Leader is the part of a broker that delivers its partitions to share groups. Any goroutine may call it.
type Leader interface {
	// ResumeDeadLetters reads a share-partition if it is not open, and so starts on its letters. Urgent letters do not
	// wait for a group's own topic that is down. done is called at once, with the reason why letters wait, if one is known.
	ResumeDeadLetters(key Key, isUrgent bool, done func(obstacle string))
	// ExhaustedAt is the delivery count from which an available record of a group waits for its letter.
	ExhaustedAt(group string) int64
}

func (s *Service) waitingLetters(group string, batches []Batch) (n int64) {
	for _, b := range batches {
		mayBeExhausted := b.DeliveryState == available && b.DeliveryCount > 1 && s.Leader != nil
		if b.DeliveryState == archiving || (mayBeExhausted && int64(b.DeliveryCount) >= s.Leader.ExhaustedAt(group)) {
			n += b.LastOffset - b.FirstOffset + 1
		}
	}
	return n
}

func waitingTags(letters int64) []wire.Tag {
	return []wire.Tag{{Number: waitingTag, Value: binary.AppendVarint(nil, letters)}}
}

func waitingIn(tags []wire.Tag) int64 {
	letters, _ := binary.Varint(wire.TagValue(tags, waitingTag))
	return letters
}

// watchLetters follows a write.
func (s *shard) watchLetters(key Key, batches []Batch) {
	if !s.lettersTimer.Running() && s.svc.waitingLetters(key.Group, batches) > 0 {
		s.lettersTimer.Reset(resumeInterval)
	}
}

// resumeLetters runs after a load, and then for as long as letters wait.
func (s *shard) resumeLetters() {
	waiting := map[Key]bool{}
	for key, e := range s.entries {
		if s.svc.waitingLetters(key.Group, e.StateBatches) > 0 && s.svc.cluster.HasPartition(key.Topic, key.Partition) {
			waiting[key] = true
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(waiting), Key.Compare) {
		s.svc.askLeader(key, false, func(string) {})
	}
	if len(waiting) > 0 {
		s.lettersTimer.Reset(resumeInterval)
	}
}

// askLeader calls ResumeDeadLetters on the broker that leads the partition.
func (s *Service) askLeader(key Key, isUrgent bool, done func(obstacle string)) {
	if s.Leader == nil {
		return
	}
	leader := s.cluster.LeaderByID(key.Topic, key.Partition)
	switch {
	case leader < 0:
		done("the partition has no leader")
		return
	case leader == s.cfg.NodeID:
		s.Leader.ResumeDeadLetters(key, isUrgent, done)
		return
	}
	tag := wire.Tag{Number: resumeTag}
	if isUrgent {
		tag.Value = []byte{1}
	}
	s.cluster.Send(leader, summaryRequest(key, tag), summaryVersion, func(resp protocol.Response, _ error) {
		switch r, _ := resp.(*protocol.ReadShareGroupStateSummaryResponse); {
		case r == nil:
			done("the partition's leader does not respond")
		case !wire.HasTag(r.UnknownTags, resumeTag):
			done("the partition's leader runs Kafka or an older Ottla, and writes them only for a member")
		default:
			done(string(wire.TagValue(r.UnknownTags, resumeTag)))
		}
	})
}

// serveResume handles a request with resumeTag, which names one partition.
func (s *Service) serveResume(req *protocol.ReadShareGroupStateSummaryRequest, respond func(*protocol.ReadShareGroupStateSummaryResponse)) {
	if s.Leader == nil || req.GroupId == "" || len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		respond(new(protocol.ReadShareGroupStateSummaryResponse))
		return
	}
	key := Key{req.GroupId, req.Topics[0].TopicId, req.Topics[0].Partitions[0].Partition}
	s.Leader.ResumeDeadLetters(key, len(wire.TagValue(req.UnknownTags, resumeTag)) > 0, func(obstacle string) {
		respond(&protocol.ReadShareGroupStateSummaryResponse{UnknownTags: []wire.Tag{{Number: resumeTag, Value: []byte(obstacle)}}})
	})
}

// LettersError says that the letters of a share-partition could not be written in time.
type LettersError struct {
	Letters  int64
	Obstacle string
}

func (e LettersError) Error() string { return e.Obstacle }

// AwaitDeadLetters has a share-partition's leader write the letters that wait in the stored state. It polls, because a
// response that waited for the leader would hold up the later ones of its connection.
// Errors: LettersError, and those of RunStateOp.
func (s *Service) AwaitDeadLetters(key Key, done func(error)) {
	deadline := s.env.Monotonic() + lettersTimeout
	var obstacle latest
	var poll func()
	poll = func() {
		s.RunStateOp(Summarize, key, State{}, func(state State, err error) {
			switch {
			case err != nil || state.WaitingLetters == 0:
				done(err)
			case s.closed.Load():
				done(kerr.CoordinatorNotAvailable)
			case s.env.Monotonic() >= deadline:
				done(LettersError{state.WaitingLetters, cmp.Or(obstacle.get(), "the partition's leader has not written them in time")})
			default:
				s.askLeader(key, true, obstacle.set)
				s.env.AfterFunc(lettersPoll, poll)
			}
		})
	}
	poll()
}

// latest holds the last text that any goroutine has set.
type latest struct{ text atomic.Pointer[string] }

func (l *latest) set(text string) { l.text.Store(&text) }
func (l *latest) get() string     { return coordinator.StringOrEmpty(l.text.Load()) }
