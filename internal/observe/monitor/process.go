package monitor

import (
	"runtime/metrics"

	"github.com/prometheus/procfs"

	"github.com/ottla-io/ottla/internal/logging"
)

// process adds to the library's go_* and process_* metrics. Nodes of one process share them.
func process(e *exposition) {
	cycles := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(cycles)
	e.counter("go_gc_cycles_total", "Runs of the garbage collector.", int64(cycles[0].Value.Uint64()))
	e.counter("ottla_dropped_log_lines_total", "Log lines dropped because their output was not being read.", logging.DroppedLines())

	diskIO(e)
}

// diskIO reports the counters of /proc/self/io.
func diskIO(e *exposition) {
	var io procfs.ProcIO
	self, err := procfs.Self()
	if err == nil {
		io, err = self.IO()
	}
	for _, m := range []struct {
		name, help string
		value      float64
	}{
		{"read_bytes", "Bytes that the process has read from disks.", float64(io.ReadBytes)},
		{"write_bytes", "Bytes that the process has written to disks.", float64(io.WriteBytes)},
		{"cancelled_write_bytes", "Bytes that the process has deleted before they reached a disk.", float64(io.CancelledWriteBytes)},
		{"rchar", "Bytes that the process has read, also from the page cache and from sockets.", float64(io.RChar)},
		{"wchar", "Bytes that the process has written, also to the page cache and to sockets.", float64(io.WChar)},
		{"syscr", "System calls of the process that read.", float64(io.SyscR)},
		{"syscw", "System calls of the process that write.", float64(io.SyscW)},
	} {
		sample := e.family(gauge, "kafka_server_kafkaserver_linux_disk_"+m.name, m.help+" Linux only.")
		if err == nil {
			sample(m.value)
		}
	}
}
