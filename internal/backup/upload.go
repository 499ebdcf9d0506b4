package backup

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
)

// The buffers hold up to objectBytes for each upload in flight and for each lifetime.
const objectBytes, maxUploads = 8 << 20, 4

// lifetime sorts records into objects. Partitions share an object, which can expire only when all of its
// records have, so those that the cluster keeps for long must not pin the others.
type lifetime int8

const (
	shortLived lifetime = iota
	longLived
	compacted
	lifetimes
)

const longRetention = 32 * 24 * time.Hour

func (t *topic) lifetime() lifetime {
	if t.IsCompacted() {
		return compacted
	}
	if ms, err := strconv.ParseInt(t.Setting("retention.ms"), 10, 64); err != nil || ms < 0 || ms > longRetention.Milliseconds() {
		return longLived
	}
	return shortLived
}

// uploads are the data objects of a round.
type uploads struct {
	open     [lifetimes]openObject
	inFlight int
	err      error
}

type openObject struct {
	body    []byte
	extents []archive.Extent
}

// upload adds an extent to an object. It waits while too many objects are in flight.
func (r *round) upload(t *topic, e archive.Extent, batches []byte) {
	o := &r.uploads.open[t.lifetime()]
	if len(o.body)+len(batches) > objectBytes {
		r.ship(o)
	}
	if n := len(r.buffers); o.body == nil && n > 0 {
		o.body, r.buffers = r.buffers[n-1], r.buffers[:n-1]
	} else if o.body == nil {
		o.body = make([]byte, 0, objectBytes)
	}
	e.Bytes, e.CRC = int32(len(batches)), archive.Checksum(batches)
	o.body, o.extents = append(o.body, batches...), append(o.extents, e)
	r.hasProgress = true
}

func (r *round) ship(o *openObject) {
	if len(o.extents) == 0 {
		return
	}
	r.task.Until(func() bool { return r.uploads.inFlight < maxUploads })
	r.objects++
	key, body := archive.DataKey(r.checkpoint.Number, r.name, r.objects), o.body
	r.checkpoint.Objects, *o = append(r.checkpoint.Objects, archive.Object{Key: key, Extents: o.extents}), openObject{}
	if r.uploads.err != nil {
		return
	}
	r.uploads.inFlight++
	r.archive.Ensure(key, body, func(err error) {
		r.task.Post(func() {
			r.uploads.inFlight--
			if err != nil {
				r.uploads.err = cmp.Or(r.uploads.err, fmt.Errorf("cannot store records: %w", err))
				return
			}
			r.status.Bytes += int64(len(body))
			if cap(body) == objectBytes {
				r.buffers = append(r.buffers, body[:0])
			}
		})
	})
}

// finishUploads returns once every record of the round is in the store.
func (r *round) finishUploads() error {
	for i := range r.uploads.open {
		r.ship(&r.uploads.open[i])
	}
	r.task.Until(func() bool { return r.uploads.inFlight == 0 })
	return r.uploads.err
}

// discardUploads deletes the objects of a failed attempt, so that retries do not fill the store. If
// the writer may not delete, an expiry removes them later.
func (r *round) discardUploads() {
	if isStored, err := r.archive.Exists(archive.NumberedKey(archive.CheckpointPrefix, r.checkpoint.Number)); isStored || err != nil {
		return
	}
	var keys []string
	for _, o := range r.checkpoint.Objects {
		keys = append(keys, o.Key)
	}
	if err := r.archive.DeleteAll(keys); err != nil && r.isNew("discard") {
		r.logger.Info("The uploads of a failed checkpoint stay until ottla backup expire removes them", "cause", err)
	}
}
