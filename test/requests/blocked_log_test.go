package requests

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// A node whose standard output nobody reads drops log lines and keeps serving.
func TestBlockedLogOutput(t *testing.T) {
	t.Parallel()
	onlyOurs(t)
	metrics := freeAddr(t)
	c := servertest.New(t, "ottla.http.listener="+metrics, "offsets.topic.num.partitions=1")
	c.Under = []string{"sh", "-c", `mkfifo "$0/out" && echo "` + servertest.Started + `" && exec "$@" 1<>"$0/out"`, c.Dir}
	n := run(t, c)
	n.eventually("a listener", func() bool { return listens(n.Bootstrap) && listens(metrics) })
	n.coordinator()
	p := n.dial()
	for i := range 400 { // each logs its group id
		ask[*protocol.JoinGroupResponse](p, 3, joinRequest(fmt.Sprint(i, strings.Repeat("x", 16_000)), "", nil))
	}
	n.create("t", 1)
	is(t, "error of a produce", n.produce("t", 0, batch(1)).ErrorCode, 0)
	is(t, "lines were dropped", metric(t, metrics, "ottla_dropped_log_lines_total") > 0, true)
	n.Kill()
}

func listens(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
