//go:build unix

package logs

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestChangesToGroupsNameThePrincipal(t *testing.T) {
	node, server := startNode(t)
	run := func(command string) { tool(t, command+" --bootstrap-server "+node.Bootstrap) }
	run("topics --create --topic orders")
	consumer := kadm.NewClient(newClient(t, node.Bootstrap))
	for _, at := range []int64{1, 2, 3, 1} {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, at, -1)
		if err := consumer.CommitAllOffsets(t.Context(), "flink", offsets); err != nil {
			t.Fatal(err)
		}
	}
	run("consumer-groups --group billing --topic orders --reset-offsets --to-earliest --execute")
	run("consumer-groups --group billing --topic orders --delete-offsets")
	run("consumer-groups --group flink --delete")
	run("share-groups --group jobs --topic orders --reset-offsets --to-earliest --execute")
	run("share-groups --group jobs --topic orders --delete-offsets")
	const set = "Set a group's offsets for a client that is no member "
	for _, line := range []string{
		set + "(group=flink, topics=[orders], backwards=false, principal=User:ANONYMOUS)",
		set + "(group=flink, topics=[orders], backwards=true, principal=User:ANONYMOUS)",
		set + "(group=billing, topics=[orders], backwards=false, principal=User:ANONYMOUS)",
		"Deleted a group's offsets (group=billing, topics=[orders], principal=User:ANONYMOUS)",
		"Deleted group (group=flink, principal=User:ANONYMOUS)",
		"Set a share group's start offsets (group=jobs, topics=[orders], principal=User:ANONYMOUS)",
		"Deleted a group's offsets (group=jobs, topics=[orders], principal=User:ANONYMOUS)",
	} {
		server.WaitFor(t, line)
		if n := strings.Count(server.Log(), line); n != 1 {
			t.Errorf("%d lines %s", n, line)
		}
	}
}
