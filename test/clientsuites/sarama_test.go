//go:build interop && linux

package clientsuites

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var saramaDamage = regexp.MustCompile(`(Consumed unexpected (offset|msg)|Unexpected message with index|unique messages to be consumed but got).*`)

// sarama runs the functional tests. Their clients reach five brokers through Toxiproxy.
func sarama(b *bed) runner {
	var members []beside.Member
	var proxies []string
	for id := int32(1); id <= 5; id++ {
		host, port := fmt.Sprint("kafka-", id), 29090+id
		members = append(members, beside.Member{ID: id, Broker: host + ":9091", Controller: host + ":9093", Settings: []string{
			fmt.Sprintf("listeners=PLAINTEXT://%s:9091,CONTROLLER://%[1]s:9093,PROXIED://%[1]s:9092", host),
			fmt.Sprintf("advertised.listeners=PLAINTEXT://%s:9091,PROXIED://localhost:%d", host, port),
		}})
		proxies = append(proxies, fmt.Sprintf(`{"name": "kafka%d", "listen": "127.0.0.1:%d", "upstream": "%s:9092", "enabled": true}`, id, port, host))
	}
	b.cluster.StaticQuorum = true
	b.launch(members,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT",
		"default.replication.factor=2", "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2",
		"transaction.state.log.min.isr=1", "auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	b.startToxiproxy("[" + strings.Join(proxies, ",") + "]")
	b.env = append(b.env, "BROKER_CONTROL="+b.serveBrokerControl(), "BROKER_LOGS="+b.logs)

	return func(pattern string) results {
		pattern = cmp.Or(pattern, b.testsIn("functional_*_test.go"))
		return b.record("suite", b.command("./suite.test", "-test.v", "-test.timeout=25m", "-test.run="+pattern), goResults)
	}
}

func (b *bed) startToxiproxy(config string) {
	cmd := b.command("toxiproxy/server", "-config", b.writeFile("toxiproxy.json", config))
	b.must(cmd.Start())
	b.t.Cleanup(func() { _ = cmd.Wait() })
	b.must(beside.Retry(b.t.Context(), 20*time.Millisecond, func() error {
		conn, err := net.Dial("tcp", "localhost:8474")
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

// serveBrokerControl lets testdata/bin/docker start and stop brokers. It returns its address.
func (b *bed) serveBrokerControl() string {
	var mu sync.Mutex
	mux := http.NewServeMux()
	for _, n := range b.cluster.Brokers {
		handle := func(action string, isRunning bool, do func(context.Context) error) {
			mux.HandleFunc(fmt.Sprintf("POST /%s/%d", action, n.ID), func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				if n.Running() == isRunning {
					return
				}
				if err := do(r.Context()); err != nil {
					http.Error(w, err.Error(), http.StatusInternalServerError)
				}
			})
		}
		handle("start", true, func(context.Context) error { return n.Start() })
		handle("stop", false, n.Stop)
	}
	server := httptest.NewServer(mux)
	b.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// testsIn returns a regular expression for the Go tests in some of the suite's files.
func (b *bed) testsIn(glob string) string {
	files, err := filepath.Glob(filepath.Join(b.sources, glob))
	b.must(err)
	var names []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		b.must(err)
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
	}
	return "^(" + strings.Join(names, "|") + ")$"
}
