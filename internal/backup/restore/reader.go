package restore

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	maxReads, maxBytes = 64, 64 << 20
	// pieceBytes is about what a queued piece takes besides its batches, with its copies in a listing and a response.
	pieceBytes = 256
	// downloadBytes covers the smallest buffer.
	downloadBytes = 768
	// abandonedAfter frees the pieces of a partition that no broker fetches, if they hold up the others.
	abandonedAfter = 10 * time.Second
)

// reader reads the store in its own order, so that an object is read once for all of its partitions. It
// queues each piece at its partition until a fetch has passed it, and pauses while the queues are full.
//
// It always reads the first block of checkpoints that some partition needs. A partition that goes back,
// as after a change of its leader, therefore catches up alone, and then joins the others.
type reader struct {
	archive       *archive.Archive
	plan          *Plan
	acceptsDamage bool

	partitions []*partition
	byCopy     map[uint64]*partition
	pass       *pass // nil between blocks
	listings   int   // the reads of checkpoints in flight
	downloads  int   // those of data objects
	bytes      int   // of all downloads that are not released
	isLost     map[string]bool
	// failure ends the restore.
	failure error
}

// pass is one walk through a block of checkpoints.
type pass struct {
	numbers   []int64 // not requested yet
	listings  []*listing
	hasQueued bool
}

// listing holds the pieces of a checkpoint that the pass has yet to look at.
type listing struct {
	pieces []archive.Piece
	isDone bool
}

// readAhead is a partition's state in the reader.
type readAhead struct {
	queue     []queued // without gaps
	next      int64    // the offset after them
	isActive  bool     // next is where a broker will continue
	lastAsked time.Duration
	parked    []*parkedFetch
}

// download is the read of a chunk. One without a buffer stands for a hole.
type download struct {
	chunk  archive.Chunk
	buffer *env.Buffer
	damage []error // by piece
	isDone bool
	users  int // the queued pieces, and the request while it runs
}

func (d *download) bytes() int { return downloadBytes + d.chunk.Bytes() + len(d.chunk)*pieceBytes }

// queued is a piece of a download.
type queued struct {
	*download
	index int
}

func (q queued) piece() *archive.Piece { return &q.chunk[q.index] }

// batches returns nil for records that are lost.
func (q queued) batches() []byte {
	if q.buffer == nil || q.damage[q.index] != nil {
		return nil
	}
	return q.chunk.Batches(q.buffer.B, q.index)
}

func newReader(a *archive.Archive, plan *Plan, acceptsDamage bool) *reader {
	r := &reader{archive: a, plan: plan, acceptsDamage: acceptsDamage, byCopy: map[uint64]*partition{}, isLost: map[string]bool{}}
	for _, t := range plan.Topics {
		for _, p := range t.partitions {
			r.partitions = append(r.partitions, p)
			r.byCopy[p.span.Copy] = p
			if !plan.IsResumed { // the brokers begin at different moments, and must still share the reads
				r.seek(p, p.Start)
			}
		}
	}
	return r
}

func (p *partition) isReady() bool { return len(p.queue) > 0 && p.queue[0].isDone }

// advance sets the offset after the queue, and queues a hole that begins there.
func (p *partition) advance(offset int64) {
	p.next = offset
	if hole, ok := p.span.HoleAt(offset); ok {
		p.queue = append(p.queue, queued{download: &download{chunk: archive.Chunk{hole}, isDone: true}})
		p.next = hole.To
	}
}

// seek makes the partition's first piece the one with an offset.
func (r *reader) seek(p *partition, offset int64) {
	if offset < p.Start || offset > p.end() {
		return
	}
	p.lastAsked = r.archive.Task.Env.Monotonic()
	offset = min(offset, p.span.To)
	r.dropBelow(p, offset)
	if p.isActive && offset == p.next || len(p.queue) > 0 && p.queue[0].piece().From <= offset {
		return
	}
	r.deactivate(p)
	p.isActive = true
	p.advance(offset)
}

func (r *reader) deactivate(p *partition) {
	r.dropBelow(p, math.MaxInt64)
	p.isActive = false
	r.pass = nil // the first block that is needed may be another now
}

func (r *reader) dropBelow(p *partition, offset int64) {
	for len(p.queue) > 0 && p.queue[0].piece().To <= offset {
		r.release(p.queue[0].download)
		p.queue[0] = queued{}
		p.queue = p.queue[1:]
	}
}

func (r *reader) release(d *download) {
	d.users--
	if d.users == 0 && d.buffer != nil {
		r.bytes -= d.bytes()
		d.buffer.Release()
	}
}

// makeRoom is called for a fetch that lacks records and finds none queued.
func (r *reader) makeRoom() {
	if r.bytes < maxBytes {
		return
	}
	now := r.archive.Task.Env.Monotonic()
	for _, p := range r.partitions {
		if len(p.queue) > 0 && now-p.lastAsked >= abandonedAfter {
			r.deactivate(p)
		}
	}
}

// take returns the finished pieces from an offset on that fit into room, and at least one.
func (p *partition) take(offset int64, room int) []queued {
	if !p.isReady() || offset < p.queue[0].piece().From || offset >= p.queue[0].piece().To {
		return nil
	}
	for n, q := range p.queue {
		room -= int(q.piece().Bytes)
		if !q.isDone || n > 0 && room < 0 {
			return p.queue[:n]
		}
	}
	return p.queue
}

// startReads goes on until it has to wait for the store, or for the brokers.
func (r *reader) startReads() {
	for r.failure == nil && r.downloads < maxReads && r.bytes < maxBytes {
		if r.pass == nil {
			r.pass = r.nextPass()
		}
		if r.pass == nil {
			return
		}
		r.requestListings()
		switch listings := r.pass.listings; {
		case len(listings)+len(r.pass.numbers) == 0:
			if !r.pass.hasQueued {
				r.failure = errors.New("the store's checkpoints have changed since the restore began")
			}
			r.pass = nil
		case len(listings) == 0 || !listings[0].isDone:
			return
		case len(listings[0].pieces) == 0:
			r.pass.listings = slices.Delete(listings, 0, 1)
		default:
			r.download(listings[0])
		}
	}
}

// nextPass returns nil if no partition needs another piece.
func (r *reader) nextPass() *pass {
	first := int64(math.MaxInt64)
	for _, p := range r.partitions {
		if p.isActive && p.next < p.span.To {
			first = min(first, p.span.FirstNumber(p.next))
		}
	}
	if first == math.MaxInt64 {
		return nil
	}
	return &pass{numbers: r.plan.index.Block(first)}
}

func (r *reader) requestListings() {
	for p := r.pass; len(p.numbers) > 0 && max(len(p.listings), r.listings) < r.plan.index.Width; p.numbers = p.numbers[1:] {
		l := new(listing)
		p.listings = append(p.listings, l)
		r.listings++
		r.archive.ReadPieces(r.plan.index, p.numbers[0], func(pieces []archive.Piece, err error) {
			r.archive.Task.Post(func() { r.onListing(l, pieces, err) })
		})
	}
}

func (r *reader) onListing(l *listing, pieces []archive.Piece, err error) {
	r.listings--
	if err != nil {
		r.failure = fmt.Errorf("cannot read from the store: %w", err)
		return
	}
	l.pieces = pieces
	l.isDone = true
	r.startReads()
}

// download queues the listing's next pieces that continue their partitions, as far as one request reads them.
func (r *reader) download(l *listing) {
	d := &download{chunk: l.pieces[:0]} // reuses the part of the listing that it has passed
	for ; len(l.pieces) > 0 && d.chunk.Takes(l.pieces[0]); l.pieces = l.pieces[1:] {
		piece := l.pieces[0]
		if p := r.byCopy[piece.Copy]; p.isActive && piece.From <= p.next && p.next < piece.To {
			p.queue = append(p.queue, queued{d, len(d.chunk)})
			d.chunk = append(d.chunk, piece)
			p.advance(piece.To)
		}
	}
	if len(d.chunk) == 0 {
		return
	}
	d.chunk = slices.Clone(d.chunk) // a few queued pieces must not keep a whole checkpoint's in memory
	d.users = len(d.chunk) + 1
	d.buffer = env.NewBuffer(d.chunk.Bytes())
	r.pass.hasQueued = true
	r.downloads++
	r.bytes += d.bytes()
	r.archive.ReadChunk(d.chunk, d.buffer.B, func(damage []error, err error) {
		r.archive.Task.Post(func() { r.onDownload(d, damage, err) })
	})
}

func (r *reader) onDownload(d *download, damage []error, err error) {
	r.downloads--
	r.failure = cmp.Or(r.failure, err, r.noteLosses(d.chunk, damage))
	if r.failure != nil {
		return
	}
	d.damage = damage
	d.isDone = true
	for _, piece := range d.chunk {
		for p := r.byCopy[piece.Copy]; p.isReady() && len(p.parked) > 0; {
			r.respond(p.parked[0])
		}
	}
	r.release(d)
	r.startReads()
}

// noteLosses fails for damage, unless the operator accepts it.
func (r *reader) noteLosses(chunk archive.Chunk, damage []error) error {
	var losses []string
	for i, err := range damage {
		if err == nil {
			continue
		}
		if loss := fmt.Sprintf("%s, %s: %v", r.byCopy[chunk[i].Copy].span.Name, chunk[i].Offsets(), err); !r.isLost[loss] {
			r.isLost[loss] = true
			losses = append(losses, loss)
		}
	}
	if len(losses) > 0 && !r.acceptsDamage {
		return errLoss(losses, nil)
	}
	r.plan.Losses = append(r.plan.Losses, losses...)
	return nil
}
