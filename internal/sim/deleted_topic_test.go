package sim_test

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
)

func TestADeletedTopicLeavesNoRecords(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		r := withBroker2Away(t, 2)
		r.reboot(1)
		r.loseFrom(60, 1)
		r.start(1)
		r.RunFor(electionWait)
		r.awaitLeader()
		r.start(2)
		r.awaitISR()
		disk := r.Broker(2).Machine.Disk()
		if len(r.segments(2, setAside)) == 0 {
			t.Fatalf("nothing is set aside among %q", disk.Files())
		}
		kept := []string{
			FirstDir + "/t-0.0123456789abcdef0123456789abcdef-stray/partition.metadata", // of another topic with that name
			FirstDir + "/unmirrored.t-0.0123456789abcdef0123456789abcdef-stray/00000000000000000000.log",
		}
		for _, name := range kept {
			r.must(r.Broker(2).Machine.FS().Mkdir(path.Dir(name), 0o755))
		}
		r.must(disk.WriteFile(kept[0], []byte("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAA9w"), 0o644))
		r.must(disk.WriteFile(kept[1], nil, 0o644))
		if isDown {
			r.must(r.Shutdown(r.Broker(2)))
		}
		resp, err := r.Request(r.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{"t"}, TimeoutMs: 3000}, 5)
		r.must(err)
		r.must(kerr.FromCode(resp.(*protocol.DeleteTopicsResponse).Responses[0].ErrorCode))
		if isDown {
			r.start(2)
		}
		r.RunFor(2 * time.Minute)
		left := slices.DeleteFunc(disk.Files(), func(name string) bool { return !strings.Contains(name, "t-0") })
		if !slices.Equal(left, kept) {
			t.Errorf("down %t: left are %q", isDown, left)
		}
	}
}
