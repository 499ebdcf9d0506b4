package upkeep

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// The partitions are compared side by side, and share bufferBytes for what they have fetched.
	bufferBytes, minFetchBytes, maxFetchBytes = 64 << 20, 16 << 10, 4 << 20
	// maxEmptyFetches bounds the wait for records that a broker reads from its remote tier.
	maxEmptyFetches = 60
	// maxSilentAttempts bounds the wait for a leader that does not respond.
	maxSilentAttempts = 3
)

// Comparison is the result of comparing a checkpoint with a cluster.
type Comparison struct {
	Partitions int
	Records    int64
	// Problems name the topics that the cluster lacks, and the first difference of each partition.
	Problems []string
	// Notes name what the cluster has and the checkpoint does not claim to have.
	Notes []string
	// Uncovered counts the cluster's topics that the checkpoint lacks, and Lag the newer offsets of the others.
	Uncovered int
	Lag       int64
}

type comparison struct {
	Comparison
	*archive.Archive
	cluster    *source.Cluster
	metadata   *source.Metadata
	clients    map[string]*rpc.Client
	partitions map[uint64]*compared // by copy
}

// compared is a partition in a comparison.
type compared struct {
	source.Tail // Offset is the first that both sides have
	isCompacted bool
	fetched     []byte // the cluster's next batches
	difference  string
}

// dropFetchedBelow returns the first whole batch that reaches an offset, or nil.
func (p *compared) dropFetchedBelow(offset int64) record.Batch {
	for b, rest := range record.StoredBatches(p.fetched) {
		if b.NextOffset() > offset {
			return b
		}
		p.fetched = rest
	}
	p.fetched = nil
	return nil
}

// Compare checks that a checkpoint has every record that a cluster's topics of the same names have at its
// offsets. The cluster may lack those that retention or compaction has removed since.
func Compare(a *archive.Archive, checkpoint *archive.Checkpoint, topics archive.Selection, cluster *source.Cluster) (_ Comparison, err error) {
	c := &comparison{Archive: a, cluster: cluster, clients: map[string]*rpc.Client{}, partitions: map[uint64]*compared{}}
	defer func() {
		for _, client := range c.clients {
			client.Close()
		}
	}()
	if c.metadata, err = task.Await(a.Task, func(done func(*source.Metadata, error)) { cluster.Metadata(nil, done) }); err != nil {
		return c.Comparison, fmt.Errorf("cannot read the cluster's metadata; check --bootstrap-server and --command-config: %w", err)
	}
	var names []source.Partition
	c.noteUncovered(checkpoint, topics)
	for _, name := range checkpoint.State.Topics.Keys() {
		t, at := checkpoint.State.Topics[name], c.metadata.Topics[name]
		switch {
		case !topics.Has(name):
		case at == nil:
			c.Problems = append(c.Problems, fmt.Sprintf("The cluster has no topic %s, or the user may not describe it; restore it, or leave it out with --exclude.", name))
		case len(at.Leaders) < int(t.Partitions):
			c.Problems = append(c.Problems, fmt.Sprintf("Topic %s has %s in the checkpoint, and %d in the cluster.", name, plural.Count(t.Partitions, "partition"), len(at.Leaders)))
		default:
			for i := range t.Partitions {
				names = append(names, source.Partition{Topic: name, Index: i})
			}
		}
	}
	err = c.comparePartitions(checkpoint, names)
	return c.Comparison, err
}

// offsets asks the new leaders if one is silent, since the cluster replaces a frozen broker in about that time.
func (c *comparison) offsets(names []source.Partition, timestamp int64) (map[source.Partition]int64, error) {
	for attempt := 1; ; attempt++ {
		offsets, err := task.Await(c.Task, func(done func(map[source.Partition]int64, error)) {
			c.cluster.Offsets(c.metadata, names, timestamp, done)
		})
		if !errors.Is(err, rpc.ErrTimeout) || attempt == maxSilentAttempts {
			return offsets, err
		}
		fresh, metadataErr := task.Await(c.Task, func(done func(*source.Metadata, error)) { c.cluster.Metadata(nil, done) })
		if metadataErr != nil {
			return nil, err
		}
		c.metadata = fresh
	}
}

// comparePartitions reads the store in its own order, as a restore does.
func (c *comparison) comparePartitions(checkpoint *archive.Checkpoint, names []source.Partition) error {
	starts, err := c.offsets(names, source.Earliest)
	if err != nil {
		return err
	}
	ends, err := c.offsets(names, source.Latest)
	if err != nil {
		return err
	}
	var spans []*archive.Span
	for _, name := range names {
		t, span := checkpoint.State.Topics[name.Topic], checkpoint.State.Span(name.Topic, name.Index)
		span.From = max(span.From, starts[name])
		spans = append(spans, span)
		c.Lag += max(ends[name]-span.To, 0)
		c.partitions[span.Copy] = &compared{isCompacted: t.IsCompacted(), Tail: source.Tail{
			Partition: name, LeaderEpoch: c.metadata.Leader(name).Epoch, Offset: span.From,
			LastTimestamp: checkpoint.State.Partition(t, name.Index).Current.MaxTimestamp,
		}}
	}
	c.Partitions = len(names)
	index, err := c.Locate(checkpoint, spans)
	if err != nil {
		return err
	}
	var chunks []archive.Chunk
	task.Each(c.Task, len(index.Numbers), archive.Width, func(i int, done func(*archive.Checkpoint, error)) {
		c.ReadExtents(index.Numbers[i], done)
	}, func(i int, stored *archive.Checkpoint, readErr error) bool {
		if readErr != nil {
			err = readErr
			return false
		}
		for _, piece := range index.Pieces(stored) {
			if len(chunks) == 0 || !chunks[len(chunks)-1].Takes(piece) {
				chunks = append(chunks, nil)
			}
			chunks[len(chunks)-1] = append(chunks[len(chunks)-1], piece)
		}
		if len(chunks) >= 10*objectsAtOnce || i == len(index.Numbers)-1 {
			err = c.compareChunks(chunks)
			chunks = nil
		}
		return err == nil
	})
	for _, span := range spans {
		if difference := c.partitions[span.Copy].difference; difference != "" {
			c.Problems = append(c.Problems, fmt.Sprintf("%s: %s.", span.Name, difference))
		} else if len(span.Holes) > 0 {
			c.Problems = append(c.Problems, fmt.Sprintf("%s: no checkpoint lists %s.", span.Name, span.Holes[0].Offsets()))
		}
	}
	return err
}

func (c *comparison) compareChunks(chunks []archive.Chunk) (failure error) {
	bodies := make([][]byte, len(chunks))
	task.Each(c.Task, len(chunks), objectsAtOnce, func(i int, done func([]error, error)) {
		bodies[i] = make([]byte, chunks[i].Bytes())
		c.ReadChunk(chunks[i], bodies[i], done)
	}, func(i int, damage []error, err error) bool {
		failure = err
		for j, piece := range chunks[i] {
			switch p := c.partitions[piece.Copy]; {
			case failure != nil, p.difference != "":
			case damage[j] != nil:
				p.difference = damage[j].Error()
			default:
				p.difference, failure = c.comparePiece(p, piece, chunks[i].Batches(bodies[i], j))
			}
		}
		bodies[i] = nil
		return failure == nil
	})
	return failure
}

func (c *comparison) noteUncovered(checkpoint *archive.Checkpoint, topics archive.Selection) {
	for _, name := range slices.Sorted(maps.Keys(c.metadata.Topics)) {
		switch t, at := checkpoint.State.Topics[name], c.metadata.Topics[name]; {
		case !topics.Has(name) || at.IsInternal:
		case t == nil:
			c.Uncovered++
			c.Notes = append(c.Notes, fmt.Sprintf("The checkpoint does not have the cluster's topic %s.", name))
		case t.Lacks != "":
			c.Notes = append(c.Notes, fmt.Sprintf("The checkpoint has only a part of topic %s: %s.", name, t.Lacks))
		case len(at.Leaders) > int(t.Partitions):
			c.Notes = append(c.Notes, fmt.Sprintf("The checkpoint has %d of the %s of topic %s.", t.Partitions, plural.Count(len(at.Leaders), "partition"), name))
		}
	}
}

// stream yields the records of one side within a range of offsets. It leaves out transaction markers, which a
// restore may have changed.
type stream struct {
	offset, end int64                              // of the last read, and of the range
	position    int64                              // of the next read
	read        func(offset int64) ([]byte, error) // returns nothing at the end of the log
	batches     []byte
	iter        *record.Fingerprints
	dec         record.Decompressor
	record      record.Fingerprint
	err         error
}

func (s *stream) next() bool {
	for s.err == nil {
		if s.iter != nil && s.iter.Next(&s.record) {
			if s.record.Offset < s.offset {
				continue
			}
			return s.record.Offset < s.end
		}
		if s.iter != nil && s.iter.Err() != nil {
			s.err = s.iter.Err()
			break
		}
		s.iter = nil
		b, rest, err := record.NextStored(s.batches)
		if err != nil {
			return false
		}
		if s.batches = rest; !b.IsControl() {
			s.iter = b.Fingerprints(&s.dec)
		}
	}
	return false
}

// advance is next, with more batches when those at hand have run out.
func (s *stream) advance() bool {
	for !s.next() {
		if s.err != nil || s.position >= s.end {
			return false
		}
		s.offset = s.position
		if s.batches, s.err = s.read(s.position); len(s.batches) == 0 {
			return false
		}
		for b := range record.StoredBatches(s.batches) {
			s.position = b.NextOffset()
		}
		if s.position <= s.offset {
			s.err = fmt.Errorf("the batches at offset %d are damaged", s.offset)
		}
	}
	return true
}

func (c *comparison) comparePiece(p *compared, piece archive.Piece, batches []byte) (difference string, _ error) {
	name, from, isCompacted := p.Partition, max(p.Offset, piece.From), p.isCompacted
	stored := &stream{position: from, end: piece.To, read: func(int64) ([]byte, error) { return batches, nil }}
	live := &stream{position: from, end: piece.To, read: func(offset int64) (_ []byte, err error) {
		if p.dropFetchedBelow(offset) == nil {
			tail := p.Tail
			tail.Offset = offset
			p.fetched, err = c.fetch(tail)
		}
		return p.dropFetchedBelow(offset), err
	}}
	defer p.dropFetchedBelow(piece.To)
	defer stored.dec.Release()
	defer live.dec.Release()
	hasStored, hasLive := stored.advance(), live.advance()
	for (hasStored || hasLive) && stored.err == nil && live.err == nil {
		switch ours, theirs := &stored.record, &live.record; {
		case !hasStored || hasLive && theirs.Offset < ours.Offset:
			if !isCompacted { // a replica that has compacted less may lead by now
				return fmt.Sprintf("the backup lacks the record at offset %d", theirs.Offset), nil
			}
			hasLive = live.advance()
		case !hasLive || ours.Offset < theirs.Offset:
			if !isCompacted || !hasLive && live.position < piece.To {
				return fmt.Sprintf("the cluster lacks the record at offset %d", ours.Offset), nil
			}
			hasStored = stored.advance()
		case *ours != *theirs:
			return fmt.Sprintf("the records at offset %d differ", ours.Offset), nil
		default:
			c.Records++
			hasStored, hasLive = stored.advance(), live.advance()
		}
	}
	if err := errors.Join(stored.err, live.err); err != nil {
		return "", fmt.Errorf("cannot compare %s: %w", name, err)
	}
	return "", nil
}

// fetch returns the cluster's batches from an offset on, or none if its log ends there.
func (c *comparison) fetch(tail source.Tail) ([]byte, error) {
	name, offset := tail.Partition, tail.Offset
	addr := c.metadata.Leader(name).Addr
	if c.clients[addr] == nil {
		c.clients[addr] = c.cluster.Dial(addr)
	}
	fetchBytes := int32(min(max(bufferBytes/len(c.partitions), minFetchBytes), maxFetchBytes))
	req, version := c.metadata.FetchRequest([]source.Position{{Partition: name, Offset: offset}}, fetchBytes, fetchBytes, 500*time.Millisecond)
	for range maxEmptyFetches {
		resp, err := task.Await(c.Task, func(done func(protocol.Response, error)) {
			c.clients[addr].Send(req, version, c.cluster.Timeout(), done)
		})
		fetched, ok := resp.(*protocol.FetchResponse)
		if !ok {
			return nil, err
		}
		switch d := source.FetchedPartitions(fetched).Of(c.metadata, name); {
		case d == nil:
			c.Task.Sleep(duration.Millis(fetched.ThrottleTimeMs))
		case d.ErrorCode != kerr.None:
			return nil, fmt.Errorf("broker %s responds with %s at offset %d; run the command again", addr, kerr.Name(d.ErrorCode), offset)
		default:
			batches := source.WithoutBatchesBelow(d.Records, offset)
			if len(batches) == 0 && d.HighWatermark > offset {
				batches = c.filler(addr, tail)
			}
			if len(batches) > 0 || d.HighWatermark <= offset {
				return batches, nil
			}
		}
	}
	return nil, fmt.Errorf("broker %s returns no records at offset %d", addr, offset)
}

// filler returns a batch without records if the cluster shows a partition's last offsets to no consumer.
func (c *comparison) filler(addr string, tail source.Tail) []byte {
	d, _ := task.Await(c.Task, func(done func(*protocol.FetchResponsePartitionData, error)) {
		c.cluster.FillHidden(addr, []source.Tail{tail}, func(filled map[source.Partition]*protocol.FetchResponsePartitionData) {
			done(filled[tail.Partition], nil)
		})
	})
	if d == nil {
		return nil
	}
	return d.Records
}
