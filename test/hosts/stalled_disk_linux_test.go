//go:build thorough

package hosts

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// stallReads makes the kernel hold every read of a file until resume is called. The file must not be open yet.
func stallReads(t *testing.T, path string) (resume func()) {
	t.Helper()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_UNLIMITED_QUEUE, unix.O_RDONLY)
	if err != nil {
		thorough.Lacks(t, "fanotify needs root: %v", err)
	}
	resume = sync.OnceFunc(func() { _ = unix.Close(fd) })
	t.Cleanup(resume)
	shop.Check(t, unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_ACCESS_PERM, unix.AT_FDCWD, path))
	return resume
}

const fetchVersion = 11

// sendFetch asks for the first batch of the topic old.
func sendFetch(t *testing.T, c net.Conn) {
	t.Helper()
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxWaitMillis, req.MinBytes, p.PartitionMaxBytes = fetchVersion, 500, 1, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "old", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	_, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	shop.Check(t, err)
}

// receiveRecords reads a response, and returns the size of its records.
func receiveRecords(t *testing.T, c net.Conn) int {
	t.Helper()
	var size int32
	shop.Check(t, binary.Read(c, binary.BigEndian, &size))
	frame := make([]byte, size)
	_, err := io.ReadFull(c, frame)
	shop.Check(t, err)
	resp := kmsg.FetchResponse{Version: fetchVersion}
	shop.Check(t, resp.ReadFrom(frame[4:]))
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		t.Fatalf("a consumer got the error %d", p.ErrorCode)
	}
	return len(p.RecordBatches)
}

func TestReconnectingConsumersOnAStalledDisk(t *testing.T) {
	const consumers, rounds, maxThreads = 5000, 4, 1000
	node := servertest.New(t)
	node.Set(t, "log.dirs="+node.Data+","+filepath.Join(node.Dir, "healthy"))
	node.Format(t)
	server, at := node.Start(t), " --bootstrap-server "+node.Bootstrap
	run(t, "topics --create --topic old --config segment.bytes=1048576"+at, "")
	run(t, "console-producer --sync --topic old"+at, strings.Repeat(strings.Repeat("x", 40_000)+"\n", 40))
	server.Stop(t)
	server = node.Start(t)
	resume := stallReads(t, filepath.Join(node.Data, "old-0", "00000000000000000000.log"))
	count := func(what string) int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/%s", server.PID(), what))
		shop.Check(t, err)
		return len(entries)
	}

	conns := make([]net.Conn, consumers)
	for round := range rounds {
		for i := range conns {
			if conns[i] != nil {
				shop.Check(t, conns[i].Close())
			}
			c, err := net.Dial("tcp", node.Bootstrap)
			shop.Check(t, err)
			shop.Check(t, c.SetDeadline(time.Now().Add(2*time.Minute)))
			conns[i] = c
			sendFetch(t, c)
		}
		if threads := count("task"); threads >= maxThreads {
			t.Fatalf("%d threads in round %d", threads, round)
		}
	}
	// The metadata log shares the stalled directory, and the new topic goes to the other one.
	run(t, "topics --create --topic new"+at, "")
	run(t, "console-producer --topic new"+at, strings.Repeat("y", 100_000)+"\n")
	await(t, "console-consumer --topic new --partition 0 --offset earliest --max-messages 1"+at, "yyy")
	server.WaitFor(t, "Too many reads wait for a log directory")
	threads, files := count("task"), count("fd")
	t.Logf("%d threads and %d open files after %d connections", threads, files, consumers*rounds)
	if threads >= maxThreads || files > consumers+1000 {
		t.Error("the node keeps threads or connections for consumers that have gone")
	}

	resume()
	for _, c := range conns {
		for receiveRecords(t, c) == 0 {
			sendFetch(t, c)
		}
		shop.Check(t, c.Close())
	}
}
