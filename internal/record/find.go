package record

// Find returns the offset and timestamp of the first record for which match is true. Unlike Iter it
// never holds a whole record of a compressed batch of format 2 in memory.
func (b Batch) Find(dec *Decompressor, match func(offset, timestamp int64) bool) (offset, timestamp int64, ok bool, err error) {
	if b.IsLegacy() || b.Compression() == None {
		var r Record
		it := b.Iter(dec)
		for it.Next(&r) {
			if match(r.Offset, r.Timestamp) {
				return r.Offset, r.Timestamp, true, nil
			}
		}
		return 0, 0, false, it.Err()
	}
	dec.open(b.Compression(), b.Payload())
	defer dec.close()
	c := cursor{dec: dec}
	for i := range b.Count() {
		m, err := c.record(i)
		if err != nil {
			return 0, 0, false, err
		}
		offset, timestamp = b.BaseOffset()+int64(m.offsetDelta), b.BaseTimestamp()+m.timestampDelta
		if b.TimestampType() == LogAppendTime {
			timestamp = b.MaxTimestamp()
		}
		if match(offset, timestamp) {
			return offset, timestamp, true, nil
		}
	}
	return 0, 0, false, nil
}
