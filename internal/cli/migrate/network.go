package migrate

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

// checkSocketBuffers warns of fixed socket buffers, such as the 100 KiB of Kafka's sample file. A TCP
// connection moves about one buffer per round trip. sysctl is Linux's /proc/sys.
func (c *checker) checkSocketBuffers(sysctl fs.FS) {
	const ampleBytes = 4 << 20 // Linux autotunes send buffers up to this size
	for _, buffer := range []struct{ key, kernelLimit string }{
		{"socket.send.buffer.bytes", "net.core.wmem_max"},
		{"socket.receive.buffer.bytes", "net.core.rmem_max"},
		{"replica.socket.receive.buffer.bytes", "net.core.rmem_max"},
	} {
		size := c.cfg.SocketBuffer(buffer.key)
		setting := fmt.Sprintf("%s=%d", buffer.key, size)
		if limit, ok := readSysctl(sysctl, buffer.kernelLimit); ok && limit < size {
			size = limit
			setting += fmt.Sprintf(", capped by %s=%d,", buffer.kernelLimit, limit)
		}
		if e, _ := c.cfg.Given(buffer.key); size > 0 && size < ampleBytes {
			megabytes := float64(size) / 1e6
			c.add(warn, "%s: %s limits a connection to about %.0f MB/s at a round trip of 2 ms, and to %.1f MB/s at 20 ms; "+
				"remove the setting, and the buffer follows the link", e.Where(), setting, megabytes/0.002, megabytes/0.02)
		}
	}
}

// readSysctl returns a numeric kernel parameter, and false if the system has none of that name.
func readSysctl(sysctl fs.FS, name string) (int, bool) {
	text, err := fs.ReadFile(sysctl, strings.ReplaceAll(name, ".", "/"))
	if err != nil {
		return 0, false
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	return n, err == nil
}

// checkStreaming warns of a setting that keeps a broker from streaming.
func (c *checker) checkStreaming() {
	const key = "replica.fetch.min.bytes"
	if e, _ := c.cfg.Given(key); c.cfg.Int(key) > 1 && c.cfg.Bool("ottla.replica.streaming.enable") {
		c.add(warn, "%s: %s=%d makes this broker fetch instead of stream, which adds up to a round trip to each acks=all write; remove it",
			e.Where(), key, c.cfg.Int(key))
	}
}
