package inspect

import (
	"context"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/search"
	"github.com/ottla-io/ottla/internal/replica"
)

// stepTime is how long a leader scans for one query. Scans take turns at this pace, and one whose viewer
// has left gets no further query.
const stepTime = 50 * time.Millisecond

// These advance a scan by one step. They are separate queries, so that no listing waits behind searches, and so that
// a leader that knows no late records says so.
var (
	listStep   = defineOnBroker("list-records", (*Inspector).step).onOwnConnection()
	lateStep   = defineOnBroker("late-records", (*Inspector).step).onOwnConnection()
	searchStep = defineOnBroker("search-records", (*Inspector).step).onOwnConnection()
)

// Scan advances a scan on a leader until it ends or the deadline passes. With an error, it returns the
// progress so far.
func (i *Inspector) Scan(ctx context.Context, leader int32, s search.Scan, deadline time.Time) (search.Scan, error) {
	query := searchStep
	if s.IsLate {
		query = lateStep
	} else if len(s.Text) == 0 {
		query = listStep
	}
	for !s.Ended() && time.Now().Before(deadline) && ctx.Err() == nil {
		next, err := query.Ask(ctx, i, leader, s)
		if err != nil {
			return s, err
		}
		s = next
	}
	return s, ctx.Err()
}

func (i *Inspector) step(_ context.Context, s search.Scan) (search.Scan, error) {
	began := time.Now()
	logOf := func(partition int32) (replica.Log, error) { return i.leaderLog(s.Topic, partition) }
	return search.Step(s, logOf, func() bool { return time.Since(began) >= stepTime }), nil
}

func (i *Inspector) leaderLog(topic string, index int32) (replica.Log, error) {
	p, log := i.replica(topic, index)
	if log == nil || !p.IsLeader() {
		return nil, kerr.NotLeaderOrFollower
	}
	return log, nil
}

// RecordAt describes one record on its leader.
var RecordAt = defineOnBroker("record", func(i *Inspector, _ context.Context, at Place) (search.Detail, error) {
	log, err := i.leaderLog(at.Topic, at.Partition)
	if err != nil {
		return search.Detail{}, err
	}
	return search.Describe(log, at.Offset)
}).onOwnConnection()

// FieldPlace is a position in a record's key, value or header.
type FieldPlace struct {
	Place
	Field string
	From  int
}

// PieceAt reads a piece of a download on the record's leader.
var PieceAt = defineOnBroker("record-piece", func(i *Inspector, _ context.Context, at FieldPlace) (search.Piece, error) {
	log, err := i.leaderLog(at.Topic, at.Partition)
	if err != nil {
		return search.Piece{}, err
	}
	return search.ReadPiece(log, at.TopicPartition, at.Offset, at.Field, at.From)
}).onOwnConnection()
