package applications

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/ottlatest"
)

// What scripts and health checks that were written for Kafka rely on.

func TestAHealthCheckPassesBesideAnUnreachableBroker(t *testing.T) {
	s := newShell(t, ottlatest.Brokers(2), ottlatest.Controllers(1),
		ottlatest.Setting("ottla.broker.early.fencing.enable", "false"), ottlatest.Setting("broker.session.timeout.ms", "600000"))
	s.cluster.Brokers()[1].Kill()
	out := s.exits(1, "broker-api-versions", "", "^$")
	if code := cli.Main([]string{"kafka-broker-api-versions.sh", "--bootstrap-server", s.bootstrap}, nil, io.Discard, io.Discard); code != 0 {
		t.Errorf("Kafka's script name exits with %d", code)
	}
	if !strings.Contains(out, "-> ERROR: unable to dial") || !strings.Contains(out, "Produce(0)") {
		t.Errorf("want the versions of one broker, and the error of the other:\n%s", out)
	}
}

func TestAnEmptyBootstrapHostIsLocalhost(t *testing.T) {
	s := newShell(t)
	_, port, err := net.SplitHostPort(s.cluster.Addrs()[0])
	must(t, err)
	var out terminal
	if code := cli.Main([]string{"ottla", "topics", "--list", "--bootstrap-server", ":" + port}, nil, &out, &out); code != 0 || out.String() != "t\n" {
		t.Errorf("exit %d: %s", code, &out)
	}
}

func TestQuotasAreDescribedInKafkasOrder(t *testing.T) {
	s := newShell(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Addrs()...))
	must(t, err)
	defer client.Close()
	for _, want := range [][]string{ // as Kafka 4.4.0 responds
		{"request_percentage", "producer_byte_rate"},
		{"consumer_byte_rate", "request_percentage", "producer_byte_rate"},
		{"producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"},
	} {
		s.run("configs --alter --user u --add-config "+strings.Join(want, "=5,")+"=5", "", "")
		resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(t.Context(), client)
		must(t, err)
		var got []string
		for _, v := range resp.Entries[0].Values {
			got = append(got, v.Key)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheRecordsOfOneRequestHaveASetting(t *testing.T) {
	const key = "controller.max.records.per.batch"
	t.Run("lower", func(t *testing.T) {
		s := newShell(t, ottlatest.Setting(key, "4"))
		s.run("topics --create --topic fits --partitions 3", "", "")
		s.fails("topics --create --topic large --partitions 4", "at most 4 records")
		s.fails("topics --alter --topic fits --partitions 8", "at most 4 partitions")
	})
	t.Run("higher", func(t *testing.T) {
		s := newShell(t, ottlatest.Setting(key, "12000"))
		client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Addrs()...))
		must(t, err)
		defer client.Close()
		created, err := kadm.NewClient(client).ValidateCreateTopics(t.Context(), 11000, 1, nil, "wide")
		must(t, err)
		must(t, created.Error())
		s.fails("topics --create --topic wider --partitions 12001", "at most 12000 partitions")
	})
}
