package replica

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/record"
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
