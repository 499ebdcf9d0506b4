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

	read := e.family(gauge, "kafka_server_kafkaserver_linux_disk_read_bytes", "Bytes that the process has read from disks. Linux only.")
	written := e.family(gauge, "kafka_server_kafkaserver_linux_disk_write_bytes", "Bytes that the process has written to disks. Linux only.")
	self, err := procfs.Self()
	if err != nil {
		return
	}
	if io, err := self.IO(); err == nil {
		read(float64(io.ReadBytes))
		written(float64(io.WriteBytes))
	}
}
