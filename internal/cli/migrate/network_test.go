package migrate

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ottla-io/ottla/internal/config"
)

func TestTheKernelsCapCountsForAFixedBuffer(t *testing.T) {
	const broker = "process.roles=broker\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\ncontroller.listener.names=CONTROLLER\n"
	linux := fstest.MapFS{"net/core/wmem_max": {Data: []byte("212992\n")}, "net/core/rmem_max": {Data: []byte("4194304\n")}}
	for _, tc := range []struct {
		sysctl        fstest.MapFS
		setting, want string
	}{
		{linux, "socket.send.buffer.bytes=8388608", "=8388608, capped by net.core.wmem_max=212992, limits a connection to about 106 MB/s"},
		{linux, "socket.send.buffer.bytes=102400", "=102400 limits a connection to about 51 MB/s"},
		{linux, "socket.send.buffer.bytes=-1", ""},
		{linux, "socket.receive.buffer.bytes=8388608", ""},
		{linux, "replica.socket.receive.buffer.bytes=8388608", ""},
		{fstest.MapFS{}, "socket.send.buffer.bytes=8388608", ""},
	} {
		cfg, err := config.Load("server.properties", []byte(broker+tc.setting))
		if err != nil {
			t.Fatal(err)
		}
		c := &checker{cfg: cfg}
		c.checkSocketBuffers(tc.sysctl)
		if got := strings.Join(c.findings[warn], "\n"); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s: the warnings are %q, want %q", tc.setting, got, tc.want)
		}
	}
}
