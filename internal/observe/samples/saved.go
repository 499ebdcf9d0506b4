package samples

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// This file carries a ring over a restart, as JSON in gzip, whose checksum exposes a file that was written in part.

const (
	savedVersion = 1
	// maxSavedBytes bounds the JSON that is read. A full ring of different topics with the largest counts is smaller.
	maxSavedBytes = 16 << 20
)

// Clock is one moment on both clocks of a node. The monotonic one starts anew with each process.
type Clock struct {
	Wall      time.Time
	Monotonic time.Duration
}

type savedRing struct {
	Version int
	Owner   string
	Topics  []uuid.UUID
	Entries []savedEntry
}

type savedEntry struct {
	Sample
	EndMs int64
	IsCut bool `json:",omitempty"`
	// Topics has for each topic its index in savedRing.Topics, and the four counts of its Traffic.
	Topics [][5]int64 `json:",omitempty"`
}

// Encode returns the samples of the last hour, for Restore. owner names the node.
func (r *Ring) Encode(owner string, now Clock) []byte {
	saved, indexes := savedRing{Version: savedVersion, Owner: owner}, map[uuid.UUID]int64{}
	for _, e := range r.all(now.Monotonic) {
		out := savedEntry{Sample: e.Sample, EndMs: now.Wall.Add(e.end - now.Monotonic).UnixMilli(), IsCut: e.isCut}
		for _, t := range e.topics {
			if _, isListed := indexes[t.ID]; !isListed {
				indexes[t.ID] = int64(len(saved.Topics))
				saved.Topics = append(saved.Topics, t.ID)
			}
			out.Topics = append(out.Topics, [5]int64{indexes[t.ID], t.RecordsIn, t.BytesIn, t.RecordsOut, t.BytesOut})
		}
		saved.Entries = append(saved.Entries, out)
	}
	var b bytes.Buffer
	packer, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // the level is valid
	_ = json.NewEncoder(packer).Encode(saved)            // every field has an encoding, and a Buffer does not fail
	_ = packer.Close()
	return b.Bytes()
}

// Restore adds the samples of an earlier process of the same node. It drops those that end after the running interval,
// as they do if the clock was set back.
func (r *Ring) Restore(data []byte, owner string, now Clock) error {
	saved, err := decode(data)
	if err != nil {
		return err
	}
	if saved.Version != savedVersion || saved.Owner != owner {
		return fmt.Errorf("it has version %d and belongs to %.100q", saved.Version, saved.Owner)
	}
	var earlier []entry
	for _, in := range saved.Entries {
		e, err := in.entry(saved.Topics)
		if err != nil {
			return err
		}
		e.end = now.Monotonic + time.UnixMilli(in.EndMs).Sub(now.Wall)
		if e.end-now.Monotonic <= Interval {
			earlier = append(earlier, e)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.earlier = earlier
	return nil
}

func decode(data []byte) (saved savedRing, _ error) {
	unpacker, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return saved, err
	}
	unpacker.Multistream(false) // a crash before the truncation leaves the end of a longer file
	text, err := io.ReadAll(io.LimitReader(unpacker, maxSavedBytes))
	if err != nil {
		return saved, err
	}
	err = json.Unmarshal(text, &saved)
	return saved, err
}

func (in savedEntry) entry(topics []uuid.UUID) (entry, error) {
	e := entry{Sample: in.Sample, isCut: in.IsCut}
	if in.Elapsed <= 0 {
		return e, errors.New("a sample covers no time")
	}
	for _, t := range in.Topics {
		if t[0] < 0 || t[0] >= int64(len(topics)) {
			return e, errors.New("a sample has an unknown topic")
		}
		e.topics = append(e.topics, TopicTraffic{topics[t[0]], Traffic{t[1], t[2], t[3], t[4]}})
	}
	return e, nil
}
