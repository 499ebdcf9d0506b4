package cleaner

// A pass over a small log spends nearly all its time in about ten fsyncs, each of which must follow the one before.
// So a thread takes small logs in a batch. It reads and writes them one after the other, with one offset map, and then
// waits for the fsyncs of all of them side by side. A large log is a batch of its own.

const (
	maxBatchLogs  = 32
	maxBatchBytes = 16 << 20
)

// batchBytes returns how large the logs of a batch may be together. A pass moves up to three times its log's size, and
// the throttle should not delay the first log's swap by more than a second.
func (o Options) batchBytes() int64 { return int64(min(maxBatchBytes, o.MaxBytesPerSecond/3)) }

// batch is the passes that one thread has begun.
type batch struct {
	thread    int
	unwritten []*pass // in their order
	written   []*pass // only their last swap is left
}

func (c *Cleaner) startBatch(id int, selected []candidate, o Options) {
	passes, errs := make([]*pass, len(selected)), make([]error, len(selected))
	for i, next := range selected {
		passes[i] = newPass(c.env, next, o)
	}
	// The whole log is flushed, because compaction also relies on transaction markers above its range.
	c.env.Each(threadName(id), len(passes), len(passes), func(i int) { errs[i] = passes[i].l.Flush() })
	b := &batch{thread: id}
	for i, p := range passes {
		err := errs[i]
		if err == nil {
			err = c.host.PrepareCleaning(p.l, p.dirt.FirstUncleanable)
		}
		if err != nil {
			p.cancel()
			c.finishPass(p, err)
			continue
		}
		b.unwritten = append(b.unwritten, p)
	}
	c.runBatch(b)
}

// runBatch continues a batch until it is done or the throttle pauses it.
func (c *Cleaner) runBatch(b *batch) {
	for len(b.unwritten) > 0 {
		p := b.unwritten[0]
		bytes, reached := c.step(p)
		if reached == stageWritten {
			b.written = append(b.written, p)
		}
		if reached != stageRunning {
			b.unwritten = b.unwritten[1:]
		}
		if wait := c.pace(bytes); wait > 0 {
			c.env.AfterFunc(wait, func() {
				c.env.Go(threadName(b.thread), func() { c.runBatch(b) })
			})
			return
		}
	}
	c.env.Each(threadName(b.thread), len(b.written), len(b.written), func(i int) {
		for reached := stageWritten; reached != stageEnded; {
			_, reached = c.step(b.written[i])
		}
	})
	c.schedule(b.thread, 0)
}

// step runs one step of a pass, and handles the outcome if that was the last.
func (c *Cleaner) step(p *pass) (bytes int64, reached stage) {
	bytes, reached, err := p.step()
	c.countStep(p, bytes, reached == stageEnded && err == nil)
	if reached == stageEnded {
		c.finishPass(p, err)
	}
	return bytes, reached
}
