package restore

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	maxReads                    = 32
	maxBytes, maxPartitionBytes = 48 << 20, 16 << 20
	// abandonedAfter frees the pieces of a partition that no broker fetches, since they hold up the others.
	abandonedAfter = 5 * time.Second
)

// reader reads pieces ahead of the mirror's fetches, each partition in turn.
type reader struct {
	archive       *archive.Archive
	plan          *Plan
	acceptsDamage bool

	wanting   []*partition // may read another piece
	inFlight  int
	bytes     int // of all reads that are not released
	lastSweep time.Duration
	// failure ends the restore.
	failure error
}

// readAhead is a partition's state in the reader.
type readAhead struct {
	reads     []*read // of consecutive pieces
	next      int     // the piece after them
	bytes     int
	isWanting bool
	lastAsked time.Duration
	parked    *parkedFetch
}

// read is a piece on its way. A finished one without a buffer is lost.
type read struct {
	archive.Piece
	buffer            *env.Buffer
	isDone, isDropped bool
}

func (p *partition) isReady() bool { return len(p.reads) > 0 && p.reads[0].isDone }

// seek makes the partition's first read the one with an offset.
func (r *reader) seek(p *partition, offset int64) {
	if offset < p.Start || offset > p.end() {
		return
	}
	p.lastAsked = r.archive.Task.Env.Monotonic()
	i := sort.Search(len(p.span.Pieces), func(i int) bool { return p.span.Pieces[i].To > offset })
	if first := p.next - len(p.reads); first <= i && i <= p.next {
		r.drop(p, i-first)
	} else {
		r.drop(p, len(p.reads))
		p.next = i
	}
	r.want(p)
}

func (r *reader) want(p *partition) {
	if !p.isWanting && p.next < len(p.span.Pieces) && p.bytes < maxPartitionBytes {
		p.isWanting, r.wanting = true, append(r.wanting, p)
	}
}

// take removes the finished reads from an offset on that fit into room, and at least one.
func (r *reader) take(p *partition, offset int64, room int) (taken []*read) {
	for p.isReady() && (len(taken) > 0 && int(p.reads[0].Bytes) <= room || len(taken) == 0 && p.reads[0].From <= offset && offset < p.reads[0].To) {
		k := p.reads[0]
		taken, room, p.reads, p.bytes = append(taken, k), room-int(k.Bytes), p.reads[1:], p.bytes-int(k.Bytes)
	}
	r.want(p)
	return taken
}

func (r *reader) drop(p *partition, n int) {
	for _, k := range p.reads[:n] {
		if p.bytes, k.isDropped = p.bytes-int(k.Bytes), true; k.isDone {
			r.release(k)
		}
	}
	p.reads = p.reads[n:]
}

func (r *reader) release(k *read) {
	if r.bytes -= int(k.Bytes); k.buffer != nil {
		k.buffer.Release()
	}
}

func (r *reader) startReads() {
	now := r.archive.Task.Env.Monotonic()
	if r.bytes >= maxBytes && now-r.lastSweep >= abandonedAfter {
		r.lastSweep = now
		r.sweep(now)
	}
	for len(r.wanting) > 0 && r.inFlight < maxReads && r.bytes < maxBytes && r.failure == nil {
		p := r.wanting[0]
		if r.wanting, p.isWanting = r.wanting[1:], false; p.next < len(p.span.Pieces) && now-p.lastAsked < abandonedAfter {
			r.start(p)
			r.want(p)
		}
	}
}

func (r *reader) sweep(now time.Duration) {
	for _, t := range r.plan.Topics {
		for _, p := range t.partitions {
			if now-p.lastAsked >= abandonedAfter {
				p.next -= len(p.reads)
				r.drop(p, len(p.reads))
			}
		}
	}
}

func (r *reader) start(p *partition) {
	k := &read{Piece: p.span.Pieces[p.next]}
	p.reads, p.next, p.bytes = append(p.reads, k), p.next+1, p.bytes+int(k.Bytes)
	r.inFlight, r.bytes = r.inFlight+1, r.bytes+int(k.Bytes)
	done := func(err error) { r.archive.Task.Post(func() { r.onRead(p, k, err) }) }
	if k.IsHole() {
		done(nil)
		return
	}
	k.buffer = env.NewBuffer(int(k.Bytes))
	r.archive.ReadPiece(k.Piece, k.buffer.B, done)
}

func (r *reader) onRead(p *partition, k *read, err error) {
	r.inFlight--
	if err != nil {
		loss := fmt.Sprintf("%s, %s: %v", p.name, k.Offsets(), err)
		switch {
		case !archive.IsDamage(err):
			r.failure = fmt.Errorf("cannot read from the store: %w", err)
			return
		case !r.acceptsDamage:
			r.failure = errLoss([]string{loss}, nil)
			return
		case !slices.Contains(r.plan.Losses, loss):
			r.plan.Losses = append(r.plan.Losses, loss)
		}
		k.buffer.Release()
		k.buffer = nil
	}
	if k.isDone = true; k.isDropped {
		r.release(k)
	}
	if f := p.parked; f != nil && p.isReady() {
		r.respond(f)
	}
	r.startReads()
}
