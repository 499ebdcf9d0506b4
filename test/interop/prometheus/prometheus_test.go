//go:build interop

package prometheus

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/observe/monitor"
	"github.com/ottla-io/ottla/test/console/shop"
)

const monitoring = "../../../monitoring/"

type server struct {
	t    *testing.T
	addr string
}

// startPrometheus scrapes a cluster as the job shop. more is YAML with further keys of that job.
func startPrometheus(t *testing.T, c *cluster.Cluster, more string) server {
	var targets []string
	for _, n := range c.Nodes {
		targets = append(targets, `"`+n.HTTP()+`"`)
	}
	rules, err := filepath.Abs(monitoring + "alerts.yml")
	shop.Check(t, err)
	addrs, err := real.FreeAddrs(1)
	shop.Check(t, err)
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=config.yml", "--storage.tsdb.path=data", "--web.listen-address="+addrs[0], "--log.level=warn")
	cmd.Dir, cmd.Stderr = t.TempDir(), os.Stderr
	shop.Check(t, os.WriteFile(filepath.Join(cmd.Dir, "config.yml"), fmt.Appendf(nil, `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs:
- job_name: shop
  static_configs: [{targets: [%s]}]
  %s
`, rules, strings.Join(targets, ", "), strings.ReplaceAll(more, "\n", "\n  ")), 0o644))
	shop.Check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return server{t, addrs[0]}
}

// await waits until each query returns a number.
func (s server) await(queries ...string) {
	s.t.Helper()
	for _, query := range queries {
		shop.Eventually(s.t, func() error {
			resp, err := http.PostForm("http://"+s.addr+"/api/v1/query", url.Values{"query": {"(" + query + ") < Inf"}})
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			var body struct {
				Error string
				Data  struct{ Result []json.RawMessage }
			}
			if err := json.NewDecoder(resp.Body).Decode(&body); err != nil || len(body.Data.Result) == 0 {
				return fmt.Errorf("no data for %s: %s %s", query, resp.Status, body.Error)
			}
			return nil
		})
	}
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	shop.Check(t, err)
	return string(text)
}

// dashboardQueries has those of the panels and of the variables, with the variables filled in.
func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Templating struct{ List []struct{ Query string } }
		Panels     []struct{ Targets []struct{ Expr string } }
	}
	text := strings.NewReplacer("$job", "shop", "$topic", ".+", "$__rate_interval", "1m").Replace(read(t, monitoring+"dashboard.json"))
	shop.Check(t, json.Unmarshal([]byte(text), &dashboard))
	for _, v := range dashboard.Templating.List {
		if m := regexp.MustCompile(`^label_values\((.*), \w+\)$`).FindStringSubmatch(v.Query); m != nil {
			queries = append(queries, m[1])
		}
	}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

func startCluster(t *testing.T) *cluster.Cluster {
	c, err := cluster.New(cluster.Options{
		Dir: t.TempDir(), Brokers: 3, Controllers: 1, Logger: func(*cluster.Node) *slog.Logger { return slog.New(slog.DiscardHandler) },
		Settings: []cluster.Setting{
			{Key: "ottla.http.listener", Value: "127.0.0.1:0"}, {Key: "log.cleaner.backoff.ms", Value: "500"}, {Key: "log.cleaner.dedupe.buffer.size", Value: "2000000"},
			{Key: "offsets.topic.num.partitions", Value: "3"}, {Key: "transaction.state.log.num.partitions", Value: "3"},
		},
	})
	shop.Check(t, err)
	t.Cleanup(c.Close)
	shop.Check(t, c.Start())
	return c
}

func TestPrometheus(t *testing.T) {
	c := startCluster(t)
	p := startPrometheus(t, c, "")
	shop.Run(t, c.BootstrapServers())
	shop.Commit(t, shop.Client(t, c.BootstrapServers()), "line\nbreak \\", "payments", 1)
	shop.CreateTopic(t, shop.Client(t, c.BootstrapServers()), "clicks", 1, "unclean.leader.election.enable=true")
	_, err := kadm.NewClient(shop.Client(t, c.BootstrapServers())).DeleteTopics(t.Context(), "missing") // for the panel of errors
	shop.Check(t, err)
	checkAlertNames(t, c)

	// strimzi.txt has the names that Strimzi's Kafka and KRaft dashboards and alerts query, with the
	// labels that they need. docs/metrics.md says which kinds of metrics Ottla lacks.
	dashboard, strimzi := dashboardQueries(t), strings.Fields(read(t, "testdata/strimzi.txt"))
	p.await(slices.Concat(dashboard, strimzi)...)
	t.Logf("%d queries of the dashboard and %d names of Strimzi's return data", len(dashboard), len(strimzi))
	p.await(`sum(up) == 4`, `absent(ALERTS{severity="critical"})`,
		`sum(kafka_consumergroup_lag{consumergroup="audit"}) == 3`, `kafka_consumergroup_lag{consumergroup=~"(?s).*break.*"} == 4`,
		fmt.Sprintf(`kafka_consumergroup_current_offset{consumergroup=%q} == 3`, shop.Markup),
		`sum(kafka_server_brokertopicmetrics_messagesin_total{topic="payments"}) == 5`, `sum(kafka_server_brokertopicmetrics_bytesout_total{topic="payments"}) == 0`,
		`kafka_server_brokertopicmetrics_bytesout_total{topic="orders"} > 0`, `kafka_server_brokertopicmetrics_bytesin_total{topic=""} > 0`,
		`sum(kafka_cluster_partition_replicascount{topic="orders"}) == 9`, `kafka_cluster_partition_laststableoffsetlag{topic="payments"} == 5`,
		`sum(kafka_log_log_logendoffset{topic="payments",partition="0"}) == 15`,
		`sum(ottla_open_transactions) == 1`, `ottla_log_cleaner_io_bytes_total > 0`, `kafka_log_logflushstats_logflushrateandtimems_count > 0`,
		`kafka_server_raftchannelmetrics_incoming_byte_total > 0`, `kafka_server_raftmetrics_append_records_rate > 0`, `kafka_server_raftmetrics_fetch_records_rate > 0`)

	for i, alerts := range [][]string{{"ConsumerStalled", "NodeDown", "BrokerFenced", "UnderReplicated"}, {"UnderMinISR"}, {"OfflinePartitions"}} {
		c.Nodes[i].Stop()
		for _, name := range alerts {
			p.await(`ALERTS{alertname="Ottla` + name + `"}`)
		}
	}
	shop.Check(t, c.Nodes[0].Start())
	p.await(`kafka_controller_controllerstats_uncleanleaderelections_total == 1`, `ALERTS{alertname="OttlaUncleanElection"}`)
	c.Close()
	p.await(`ALERTS{alertname="OttlaNoActiveController"}`)
}

func TestRelabelling(t *testing.T) {
	c := startCluster(t)
	shop.Run(t, c.BootstrapServers())
	for file, queries := range map[string][]string{
		"relabel-persec.yml": {
			`kafka_server_brokertopicmetrics_bytesinpersec{topic="orders"} > 0`, `kafka_network_requestmetrics_errorspersec{request="Produce"}`,
			`kafka_network_requestmetrics_localtimems{quantile="0.50",request="FetchFollower"}`, `kafka_server_raft_metrics_current_leader`,
			`kafka_server_replicafetchermanager_maxlag{clientid="Replica",clientId=""}`, `kafka_server_socketservermetrics_connections{client_software_name="kgo"}`,
			`kafka_server_socketservermetrics_connection_count`, `absent(kafka_server_socketservermetrics_connection_count{listener=""})`,
			`absent(kafka_server_brokertopicmetrics_bytesin_total)`,
		},
		"relabel-raft-metrics.yml": {
			`kafka_server_raft_metrics_current_state_info{state="leader"}`, `kafka_server_raft_channel_metrics_request_total`,
			`kafka_server_raft_metrics_high_watermark`, `absent(kafka_server_raftmetrics_high_watermark)`,
		},
	} {
		t.Run(file, func(t *testing.T) { startPrometheus(t, c, read(t, monitoring+file)).await(queries...) })
	}
}

func checkAlertNames(t *testing.T, c *cluster.Cluster) {
	served := slices.Concat(monitor.Families(c.Nodes[0].Inspector()), monitor.Families(c.Nodes[3].Inspector()))
	for _, name := range regexp.MustCompile(`\b(kafka|ottla)_\w+`).FindAllString(read(t, monitoring+"alerts.yml"), -1) {
		isBackups := strings.HasPrefix(name, "ottla_backup_") // the tests of that command check them
		if !isBackups && !slices.ContainsFunc(served, func(f monitor.Family) bool { return f.Name == name }) {
			t.Errorf("an alert uses %s, which no node serves", name)
		}
	}
}
