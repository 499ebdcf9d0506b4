package replica

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// remoteBatch returns the verified batch of the remote tier that holds an offset, or nil if there is none.
// It fails until the batch has been downloaded, so the caller repeats it.
func (p *Partition) remoteBatch(log Log, offset int64) (record.Batch, error) {
	region, _, err := p.m.cfg.Tier.Read(p.RemoteID(), log, RemoteRead{Offset: offset, UpTo: offset + 1, MaxBytes: 1, MinOne: true})
	defer region.Release()
	if err != nil {
		return nil, fmt.Errorf("offset %d is only in remote storage: %w", offset, err)
	}
	if region.Len == 0 {
		return nil, nil
	}
	b, err := region.Bytes()
	if err != nil {
		return nil, err
	}
	batch, _, err := record.NextStored(b)
	if err != nil {
		return nil, err
	}
	return batch, batch.CheckCRC()
}

// RemoteOnly returns the segments of which this replica has no local copy.
func (p *Partition) RemoteOnly() (catalog.Spans, error) {
	log := p.Log()
	if log == nil || !log.IsRemote(log.StartOffset()) {
		return nil, nil
	}
	return p.m.cfg.Tier.RemoteOnly(p.RemoteID(), log)
}

// ProbeRemote checks that the store has those segments. done runs on any goroutine.
func (p *Partition) ProbeRemote(done func(error)) {
	spans, err := p.RemoteOnly()
	if len(spans) == 0 {
		done(err)
		return
	}
	p.m.cfg.Tier.Probe(spans, done)
}
