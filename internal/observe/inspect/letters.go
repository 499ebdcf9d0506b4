package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file reads one share group's letters from the internal topic, for a user who has no right to that topic.

const (
	// A page ends after the batch with which it reaches maxLetterRuns, or after letterScanTime.
	maxLetterRuns   = 5000
	letterScanTime  = Timeout / 4
	letterReadBytes = 256 << 10
)

// lettersIn reads a page from the broker's replica.
var lettersIn = defineOnBroker("letters", (*Inspector).readLetters).onOwnConnection()

type lettersOf struct {
	Viewer
	Group string
	From  condition.LetterPosition
}

// letterReport serves a tool, on any broker.
func (i *Inspector) letterReport(ctx context.Context, of lettersOf) condition.Report {
	if !i.Context(of.Viewer).May(acl.Describe, acl.ResourceGroup, of.Group) {
		return condition.Report{Denied: true}
	}
	page, err := i.askForLetters(ctx, of)
	if err != nil {
		page = condition.LetterPage{Error: err.Error()}
	}
	page.OwnTopic = i.n.Broker().Coordinators().Setting(of.Group, membership.Setting{Group: "errors.deadletterqueue.topic.name"})
	return condition.Report{Letters: &page}
}

// askForLetters asks the leader. If that runs Kafka or an older Ottla, it asks the other replicas that are in sync.
func (i *Inspector) askForLetters(ctx context.Context, of lettersOf) (page condition.LetterPage, err error) {
	p := i.n.Image().Topics.Partition(deadletter.Topic, 0)
	switch {
	case p == nil:
		return page, nil
	case !p.HasLeader():
		return page, errors.New("it has no leader")
	}
	followers := slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool { return id == p.Leader })
	for _, id := range slices.Concat([]int32{p.Leader}, followers) {
		page, err = lettersIn.Ask(ctx, i, id, of)
		if err == nil {
			return page, nil
		}
		err = fmt.Errorf("broker %d: %w", id, err)
		if !errors.Is(err, ErrUnsupported) {
			break
		}
	}
	return page, err
}

func (i *Inspector) readLetters(_ context.Context, of lettersOf) (condition.LetterPage, error) {
	_, log := i.replica(deadletter.Topic, 0)
	if log == nil {
		return condition.LetterPage{}, kerr.NotLeaderOrFollower
	}
	s := letterScan{group: of.Group, access: i.Context(of.Viewer), decompressor: record.GetDecompressor()}
	defer s.decompressor.Release()
	s.decompressor.SetLimit(maxBatch)
	s.End = log.HighWatermark()
	s.Next = condition.LetterPosition{TopicID: log.TopicID(), Offset: log.StartOffset()}
	if of.From.TopicID == s.Next.TopicID {
		s.Next.Offset = max(s.Next.Offset, of.From.Offset)
	}
	for began := time.Now(); s.Next.Offset < s.End && !s.isFull() && time.Since(began) < letterScanTime; {
		if err := s.read(log); err != nil {
			return s.LetterPage, fmt.Errorf("at offset %d: %w", s.Next.Offset, err)
		}
	}
	return s.LetterPage, nil
}

// letterScan fills one page.
type letterScan struct {
	condition.LetterPage
	group        string
	access       *rpc.Context
	decompressor *record.Decompressor
}

func (s *letterScan) isFull() bool { return len(s.Runs) >= maxLetterRuns }

func (s *letterScan) read(log replica.Log) error {
	region, err := log.Read(s.Next.Offset, letterReadBytes, true, s.End)
	if err != nil {
		return err
	}
	defer region.Release()
	data, err := region.Bytes()
	if len(data) == 0 && err == nil {
		s.Next.Offset = s.End // only a compacted log ends like this
	}
	for err == nil && len(data) > 0 && !s.isFull() {
		var batch record.Batch
		if batch, data, err = record.NextStored(data); err == nil {
			err = s.add(batch)
		}
	}
	return err
}

// add judges a batch by its first letter, because all are about one share-partition.
func (s *letterScan) add(batch record.Batch) error {
	var r record.Record
	var topic string
	var mayRead bool
	it := batch.Iter(s.decompressor)
	for it.Next(&r) {
		letter, ok := deadletter.Parse(r.Headers)
		if !ok || letter.Group != s.group {
			break
		}
		if letter.Topic != topic {
			topic = letter.Topic
			mayRead = s.access.May(acl.Read, acl.ResourceTopic, topic)
		}
		if mayRead {
			s.addLetter(letter)
		} else {
			s.Hidden++
		}
	}
	if err := it.Err(); err != nil {
		return err
	}
	s.Next.Offset = batch.NextOffset()
	return nil
}

func (s *letterScan) addLetter(l deadletter.Letter) {
	if n := len(s.Runs); n > 0 {
		if last := &s.Runs[n-1]; last.TopicID == l.TopicID && last.Partition == l.Partition && last.Last+1 == l.Offset {
			last.Last = l.Offset
			return
		}
	}
	s.Runs = append(s.Runs, condition.LetterRun{Topic: l.Topic, TopicID: l.TopicID, Partition: l.Partition, First: l.Offset, Last: l.Offset})
}
