package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestHealthListsKeptRecords(t *testing.T) {
	t.Parallel()
	n := servertest.New(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	n.Format(t)
	server := n.Start(t)
	at := " -b " + n.Bootstrap
	requireResult(t, "topics --create --topic orders"+at, 0, "Created")
	awaitResult(t, "get-offsets --topic orders"+at, 0, "orders:0:0")
	server.Stop(t)
	topicID, err := os.ReadFile(filepath.Join(n.Data, "orders-0", "partition.metadata"))
	needs(t, err)
	write := func(name string, data []byte) {
		needs(t, os.MkdirAll(filepath.Dir(filepath.Join(n.Data, name)), 0o755))
		needs(t, os.WriteFile(filepath.Join(n.Data, name), data, 0o644))
	}
	const segment = "/00000000000000000000.log"
	for i := range 4 {
		write(fmt.Sprintf("old-%d.00-stray", i)+segment, make([]byte, 1000*(i+1)))
	}
	write("truncated.orders-0.00-stray/partition.metadata", topicID)
	write("orders-0"+segment+".1.damaged", make([]byte, 9000))
	write("__cluster_metadata-0"+segment+".1.damaged", make([]byte, 10))
	n.Start(t)

	awaitResult(t, "health"+at, 1, `(?s)orders-0: \S+/truncated.orders-0.00-stray \(\d+ B, set aside \w+ ago\) has records that a new leader lacked; retention deletes it after 2\d{3}-`+
		`.*stray logs: 4, saved files: 1\n  - orders-0: \S+damaged \(9.0 kB[^\n]+\n  - old-3: \S+ \(4.0 kB[^\n]+retention spares it, because its topic is unknown\n  - old-2[^\n]+\n  - 2 smaller ones are not shown\n`)
	awaitResult(t, "explain problems"+at, 0, `(?s)old-0: .*Node 1: \S+damaged \(10 B, set aside \w+ ago\) has a damaged segment of the metadata log`)
	requireResult(t, "acls --add --deny-principal User:ANONYMOUS --operation All --topic orders"+at, 0, "")
	awaitResult(t, "topics --describe --topic orders"+at, 1, "")
	if out := awaitResult(t, "explain problems"+at, 0, `truncated.\*-stray directories: 1`); strings.Contains(out, "orders-0") {
		t.Errorf("the report names a topic that the user may not describe:\n%s", out)
	}
}
