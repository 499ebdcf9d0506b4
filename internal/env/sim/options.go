package sim

import (
	"io"
	"log/slog"
	"time"
)

// Options configure a World. With the zero value, only the caller causes faults.
type Options struct {
	// Start is the wall clock at virtual time 0; default 2026-01-01 UTC.
	Start time.Time
	// SchedulingDelay is the longest delay before each function of a queue runs; default 20 µs.
	SchedulingDelay time.Duration
	// KillTakes is how long the listening ports of a killed process may stay open after its
	// connections have been reset; default 0.
	KillTakes time.Duration
	Network   NetworkFaults
	Disk      DiskFaults
	// Trace, if set, receives one line per event and per log line. Without it, only the last
	// TraceLength lines are kept, in memory.
	Trace io.Writer
	// TraceLength is the number of lines that LastEvents can return; default 200.
	TraceLength int
	// LogLevel is the lowest level that nodes log at; default info.
	LogLevel slog.Level
	// OnLog, if set, receives every line that a node logs.
	OnLog func(slog.Record)
	// Describe returns a frame's description for the trace. If it is nil, the trace has only the
	// size.
	Describe func(frame []byte) string
}

// NetworkFaults describe the network's latency and its random faults, which are decided anew for
// each frame or dial. Every float64 field is a probability between 0 and 1.
type NetworkFaults struct {
	// MinLatency and MaxLatency bound the latency of a frame without faults; default 50 µs and 400
	// µs.
	MinLatency, MaxLatency time.Duration
	// Late is the probability of an extra delay of up to LateBy (default 2 s).
	Late   float64
	LateBy time.Duration
	// Lose is the probability that a frame is dropped. TCP retransmits the frame after 200 ms or
	// more, and later frames wait for it.
	Lose float64
	// Reset is the probability that the connection breaks at a frame. The frame may or may not
	// arrive before that.
	Reset float64
	// DialFail is the probability that a connection attempt is refused although the port is open.
	DialFail float64
	// Lookup is the time that the name lookup of every dial takes.
	Lookup time.Duration
	// DeadAfter is the time after which a sender aborts a connection whose frames cannot get
	// through; default 20 s. The receiver notices when it sends, or by keep-alive after up to three
	// times as long.
	DeadAfter time.Duration
}

// DiskFaults describe a disk's speed and its random faults, which are decided anew for each
// operation. Every float64 field is a probability between 0 and 1.
type DiskFaults struct {
	// MinSync and MaxSync bound the duration of an fsync; default 20 µs and 200 µs. Slow is the
	// probability that an fsync takes up to SlowBy longer (default 3 s). The whole node hangs
	// meanwhile.
	MinSync, MaxSync time.Duration
	Slow             float64
	SlowBy           time.Duration
	// Each write takes WriteTime, plus the time for its bytes at BytesPerSecond unless that is 0. The whole
	// node hangs meanwhile.
	WriteTime      time.Duration
	BytesPerSecond int
	// WriteError fails a write without writing anything, and ShortWrite fails it partway. SyncError
	// fails an fsync: the data stays readable but never becomes durable, even if a later fsync
	// succeeds. ReadError fails a read.
	WriteError, ShortWrite, SyncError, ReadError float64
	// Capacity in bytes; 0 = 1 TiB.
	Capacity int64
	// Torn and Garbled are probabilities for each unsynced page that survives a crash. A torn page
	// has only some of its new 512-byte sectors. In a garbled page, one sector's changed bytes are
	// random.
	Torn, Garbled float64
}

func (o *Options) setDefaults() {
	if o.Start.IsZero() {
		o.Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	orDefault(&o.SchedulingDelay, 20*time.Microsecond)
	if o.TraceLength == 0 {
		o.TraceLength = 200
	}
	o.Network.setDefaults()
	o.Disk.setDefaults()
}

func (f *NetworkFaults) setDefaults() {
	orDefault(&f.MinLatency, 50*time.Microsecond)
	orDefault(&f.MaxLatency, 400*time.Microsecond)
	orDefault(&f.LateBy, 2*time.Second)
	orDefault(&f.DeadAfter, 20*time.Second)
}

func (f *DiskFaults) setDefaults() {
	orDefault(&f.MinSync, 20*time.Microsecond)
	orDefault(&f.MaxSync, 200*time.Microsecond)
	orDefault(&f.SlowBy, 3*time.Second)
	if f.Capacity == 0 {
		f.Capacity = 1 << 40
	}
}

func (f *DiskFaults) writeTime(bytes int) time.Duration {
	if f.BytesPerSecond == 0 {
		return f.WriteTime
	}
	return f.WriteTime + time.Duration(bytes)*time.Second/time.Duration(f.BytesPerSecond)
}

func orDefault(d *time.Duration, value time.Duration) {
	if *d == 0 {
		*d = value
	}
}
