package sharegroup

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Dead letters wait in the state of their share-partitions, so they are written before an administrator discards that state.

// LetterWriter is share.Service.AwaitDeadLetters.
type LetterWriter interface {
	AwaitDeadLetters(key share.Key, done func(error))
}

// ResetOffsets is AlterOffsets after the letters. Errors: OPERATION_NOT_ATTEMPTED if they cannot be written.
func (g *Group) ResetOffsets(w LetterWriter, starts map[membership.Unit]int64, done func(error)) {
	isReset := func(u membership.Unit) bool {
		_, ok := starts[u]
		return ok
	}
	g.afterLetters(w, isReset, done, unlessFailed(done, func() { g.AlterOffsets(starts, done) }))
}

// DeleteOffsets is DeleteState after the letters. Its errors are those of ResetOffsets.
func (g *Group) DeleteOffsets(w LetterWriter, match func(membership.Topic) bool, done func(error)) {
	isDeleted := func(u membership.Unit) bool {
		topic, exists := g.Cluster.TopicByID(membership.TopicID(u.Key))
		return exists && match(topic)
	}
	g.afterLetters(w, isDeleted, done, unlessFailed(done, func() { g.DeleteState(match, done) }))
}

// DeleteAllState precedes the group's deletion. It gives up the letters that cannot be written.
func (g *Group) DeleteAllState(w LetterWriter, done func(error)) {
	g.afterLetters(w, func(membership.Unit) bool { return true }, done, func(err error) {
		if err != nil && !errors.Is(err, kerr.OperationNotAttempted) {
			done(err)
			return
		}
		g.DeleteState(func(membership.Topic) bool { return true }, done)
	})
}

func unlessFailed(fail func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			fail(err)
			return
		}
		next()
	}
}

// afterLetters keeps an idle group idle while the letters of some partitions are written. It calls either refuse, from any
// goroutine, or next, on the shard's queue.
func (g *Group) afterLetters(w LetterWriter, match func(membership.Unit) bool, refuse, next func(error)) {
	units, _ := g.initialized.Split(func(u membership.Unit) bool {
		_, exists := g.Cluster.TopicByID(membership.TopicID(u.Key))
		return exists && match(u)
	})
	if g.CheckIdle() != nil || len(units) == 0 { // next checks that itself
		next(nil)
		return
	}
	g.busy = true
	g.isAdministered = true
	coordinator.Each(units, func(e membership.Entry, done func(error)) {
		key := share.Key{Group: g.ID, Topic: membership.TopicID(e.Key), Partition: e.Partition}
		topic, _ := g.Cluster.TopicByID(key.Topic)
		w.AwaitDeadLetters(key, func(err error) { done(explainLetters(err, topic.Name, key.Partition)) })
	}, func(errs []error) {
		g.Shard.Resume("dead letters written", func() {
			g.busy = false
			g.isAdministered = false
			next(cmp.Or(errs...))
		}, refuse)
	})
}

func explainLetters(err error, topic string, partition int32) error {
	waiting, ok := errors.AsType[share.LettersError](err)
	if !ok {
		return err
	}
	return coordinator.Errorf(kerr.OperationNotAttempted,
		"Nothing was changed, because that would discard the dead letters that wait in %s-%d (%d): %s. "+
			"Remove that cause and try again, or delete the group, which gives them up.", topic, partition, waiting.Letters, waiting.Obstacle)
}
