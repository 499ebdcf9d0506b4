//go:build interop

package raft

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// An unsuitable voter is refused with Kafka's error code, and the voter set is unchanged. Only a broker is refused by us alone: with Kafka it
// becomes a voter that never votes.
func TestBadVoters(t *testing.T) {
	ours, kafkas := badVoters(t, false), badVoters(t, true)
	const broker = "a broker"
	if !strings.HasPrefix(ours[broker], "INVALID_REQUEST: cannot add voter") || !strings.Contains(ours[broker], "is not a controller listener") {
		t.Errorf("a broker as voter: %s", ours[broker])
	}
	t.Logf("a broker as voter, with Kafka: %s", kafkas[broker])
	delete(ours, broker)
	delete(kafkas, broker)
	for _, answers := range []map[string]string{kafkas, ours} { // the wording is each server's own
		for name, answer := range answers {
			code, message, _ := strings.Cut(answer, ": ")
			answers[name] = fmt.Sprintf("%s, with a message: %t", code, message != "")
		}
	}
	if diff := cmp.Diff(kafkas, ours); diff != "" {
		t.Errorf("answers to AddRaftVoter (-Kafka +Ottla):\n%s", diff)
	}
}

// badVoters asks a controller of either kind to add voters that are none, and returns its answers.
func badVoters(t *testing.T, kafka bool) map[string]string {
	t.Helper()
	cs, bs := servertest.Nodes(t, 1, 1)
	c, b := &voter{Cluster: cs[0], kafka: kafka}, bs[0]
	c.Heap = "256m"
	c.Format(t)
	c.launch(t)
	b.Format(t)
	b.Launch(t).WaitFor(t, servertest.Started)
	before := description(t, c.Cluster)
	nowhere := fmt.Sprintf("127.0.0.1:%d", servertest.FreePorts(t, 1)[0])
	other, fresh := "BBBBBBBBBBBBBBBBBBBBBQ", uuid.UUID{0: 1, 15: 9}
	answers := map[string]string{}
	for _, a := range []struct {
		name, address, listener string
		id                      int32
		dir                     uuid.UUID
		cluster                 string
	}{
		{"nobody listens there", nowhere, "CONTROLLER", 102, fresh, servertest.ClusterID},
		{"it listens elsewhere", nowhere, "PLAINTEXT", 102, fresh, servertest.ClusterID},
		{"an id that is a voter", nowhere, "CONTROLLER", 101, fresh, servertest.ClusterID},
		{"no directory", nowhere, "CONTROLLER", 102, uuid.Zero, servertest.ClusterID},
		{"another cluster", nowhere, "CONTROLLER", 102, fresh, other},
		{"the leader's own address", c.Bootstrap, "CONTROLLER", 102, fresh, servertest.ClusterID},
		{"a broker", b.Bootstrap, "CONTROLLER", 1, directory(t, b), servertest.ClusterID},
	} {
		host, port, err := net.SplitHostPort(a.address)
		if err != nil {
			t.Fatal(err)
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			t.Fatal(err)
		}
		req := protocol.NewAddRaftVoterRequest()
		req.ClusterId, req.TimeoutMs, req.VoterId, req.VoterDirectoryId = &a.cluster, 30_000, a.id, a.dir
		req.Listeners = []protocol.AddRaftVoterRequestListener{{Name: a.listener, Host: host, Port: uint16(number)}}
		conn, err := beside.Dial(c.Bootstrap)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := beside.Ask[*protocol.AddRaftVoterResponse](conn, 1, req, time.Minute)
		_ = conn.Close()
		if err != nil {
			t.Fatalf("%s: %v", a.name, err)
		}
		message := ""
		if resp.ErrorMessage != nil {
			message = strings.ReplaceAll(*resp.ErrorMessage, ":"+port, ":PORT")
		}
		answers[a.name] = kerr.Name(resp.ErrorCode) + ": " + message
		if a.name == "a broker" {
			break // with Kafka nothing is committed from here on
		}
		if after := description(t, c.Cluster); after != before {
			t.Errorf("%s: the quorum was\n%s\nand is\n%s", a.name, before, after)
		}
	}
	return answers
}

func directory(t *testing.T, c *servertest.Cluster) uuid.UUID {
	t.Helper()
	id, err := uuid.Parse(c.DirectoryID(t))
	if err != nil {
		t.Fatal(err)
	}
	return id
}
