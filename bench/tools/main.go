// Command tools measures Ottla's tools, Kafka's tools and plain kadm against one large, distant Ottla cluster.
//
// All tools ask one Ottla cluster, whose four nodes have GOMEMLIMIT=512MiB. Topics are empty, and each
// group has offsets for two. A relay delays each connection and response, without a limit on bandwidth.
// Round trips are the longest chain in which each began after the one before had ended, connecting
// included. A tool's time includes its start, and its output must name every item. kadm runs in the
// benchmark's process.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/env/real"
)

var (
	scale    = flag.Int("scale", 1, "multiplies the 500 topics, 3,000 partitions and 300 groups")
	replicas = flag.Int("replicas", 3, "the replication factor")
	rtt      = flag.Duration("rtt", 40*time.Millisecond, "the round trip time from the tools to the brokers")
	rounds   = flag.Int("rounds", 3, "how often Ottla's tools and kadm run; Kafka's tools run once")
	limit    = flag.Duration("limit", 80*time.Second, "when a tool is ended")
	withJava = flag.Bool("java", true, "also measure Kafka's tools")
)

const partitions = 6 // of a topic; a group reads two topics

type cluster struct {
	beside.Cluster
	way            *distance
	far            []string // the brokers' addresses through it
	topics, groups []string
	out            *beside.Figures
}

func main() {
	beside.MainWithVariants(func(kinds []*beside.Kind) []*beside.Kind { return kinds[:1] }, measure)
}

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	c := &cluster{Cluster: beside.Cluster{Dir: dir, Kind: k}, way: &distance{rtt: *rtt}, out: out}
	defer c.Stop()
	for _, step := range []func(context.Context) error{c.start, c.fill, c.measureAll, c.freeze} {
		if err := step(context.Background()); err != nil {
			return err
		}
	}
	for _, n := range c.Brokers {
		peak, err := n.PeakResidentMB()
		if err != nil {
			return err
		}
		out.Add("a broker's peak RSS", "MB", peak)
	}
	return nil
}

func (c *cluster) start(ctx context.Context) error {
	members := beside.Separate(1, 3)
	addrs, err := real.FreeAddrs(3 * len(members))
	if err != nil {
		return err
	}
	for i := range members {
		m := &members[i]
		m.Under = []string{"env", "GOMEMLIMIT=512MiB"}
		near, behind := addrs[3*i], addrs[3*i+1]
		if m.Broker == "" {
			m.Controller = near
			continue
		}
		far, err := net.Listen("tcp", addrs[3*i+2])
		if err != nil {
			return err
		}
		go c.way.relay(far, behind)
		c.far = append(c.far, far.Addr().String())
		m.Broker = near
		m.Settings = []string{
			"listeners=PLAINTEXT://" + near + ",FAR://" + behind, "advertised.listeners=PLAINTEXT://" + near + ",FAR://" + far.Addr().String(),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT",
		}
	}
	return c.Launch(ctx, members...)
}

func (c *cluster) fill(ctx context.Context) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	for i := range 500 * *scale {
		c.topics = append(c.topics, fmt.Sprint("topic-", i))
	}
	var plan []string
	for names := range slices.Chunk(c.topics, 250) {
		created, err := adm.CreateTopics(ctx, partitions, int16(*replicas), nil, names...)
		if err := cmp.Or(err, created.Error()); err != nil {
			return err
		}
		err = beside.Retry(ctx, 100*time.Millisecond, func() error {
			ends, err := adm.ListEndOffsets(ctx, names...)
			return cmp.Or(err, ends.Error())
		})
		if err != nil {
			return err
		}
		for _, name := range names {
			plan = append(plan, fmt.Sprintf(`{"topic":%q,"partition":0,"replicas":[1,2,3]}`, name))
		}
	}
	var committing errgroup.Group
	committing.SetLimit(16)
	for i := range 300 * *scale {
		id, offsets := fmt.Sprint("group-", i), kadm.Offsets{}
		c.groups = append(c.groups, id)
		for j := range 2 * partitions {
			offsets.AddOffset(c.topics[(2*i+j/partitions)%len(c.topics)], int32(j%partitions), 0, -1)
		}
		committing.Go(func() error {
			return beside.Retry(ctx, 100*time.Millisecond, func() error { return adm.CommitAllOffsets(ctx, id, offsets) })
		})
	}
	return errors.Join(committing.Wait(), os.WriteFile(filepath.Join(c.Dir, "plan.json"), []byte(`{"version":1,"partitions":[`+strings.Join(plan, ",")+`]}`), 0o644))
}

// task is one command, with the number of topics or groups that its output must name.
type task struct {
	args, class string
	names       int
	kadm        func(*kadm.Client) error
}

func errorOf[V any](_ V, err error) error { return err }

func (c *cluster) tasks(ctx context.Context) []task {
	const groupTool = "consumer.group.ConsumerGroupCommand"
	topics, groups := len(c.topics), len(c.groups)
	return []task{
		{"topics --list", "TopicCommand", topics, func(a *kadm.Client) error { return errorOf(a.ListTopics(ctx)) }},
		{"topics --describe", "TopicCommand", topics * (1 + partitions), nil},
		{"get-offsets", "GetOffsetShell", topics * partitions, func(a *kadm.Client) error { return errorOf(a.ListEndOffsets(ctx)) }},
		{"configs --describe --entity-type topics", "ConfigCommand", topics, func(a *kadm.Client) error { return errorOf(a.DescribeTopicConfigs(ctx, c.topics...)) }},
		{"log-dirs --describe", "LogDirsCommand", topics * partitions * *replicas, nil},
		{"reassign-partitions --verify --reassignment-json-file plan.json", "reassign.ReassignPartitionsCommand", 2 * topics, nil},
		{"consumer-groups --list", groupTool, groups, func(a *kadm.Client) error { return errorOf(a.ListGroups(ctx)) }},
		{"consumer-groups --describe --all-groups --state", groupTool, groups, nil},
		{"consumer-groups --describe --all-groups", groupTool, 4 * groups * partitions, func(a *kadm.Client) error { return errorOf(a.Lag(ctx)) }},
		{"consumer-groups --reset-offsets --all-groups --all-topics --shift-by 1 --execute", groupTool, 4 * groups * partitions, nil},
		{"compare-replicas", "", 0, nil},
		{"health", "", 0, nil},
	}
}

func (c *cluster) measureAll(ctx context.Context) (err error) {
	for _, t := range c.tasks(ctx) {
		args := append(strings.Fields(t.args), "--bootstrap-server", strings.Join(c.far, ","))
		for range *rounds {
			err = errors.Join(err, c.runTool(t, "ottla", c.Kind.Tool(args...)), c.runKadm(t))
		}
		if *withJava && t.class != "" {
			java := []string{"-Xmx256m", "-cp", flag.Lookup("kafka-libs").Value.String() + "/*", "org.apache.kafka.tools." + t.class}
			err = errors.Join(err, c.runTool(t, "Kafka's", exec.Command("java", append(java, args[1:]...)...)))
		}
	}
	return err
}

// freeze measures health right after the first bootstrap broker has frozen.
func (c *cluster) freeze(context.Context) error {
	if err := c.Brokers[0].Freeze(); err != nil {
		return err
	}
	return c.timed("health with a frozen broker", func() error {
		out, _ := c.Kind.Tool("health", "--bootstrap-server", strings.Join(c.far, ",")).Output() // it must fail
		if !bytes.HasPrefix(out, []byte("Unhealthy")) {
			return fmt.Errorf("it printed %s", out)
		}
		return nil
	})
}

func (c *cluster) timed(name string, run func() error) error {
	time.Sleep(2 * *rtt) // for the last responses to the run before
	began, chain := time.Now(), c.way.extend(0)
	if err := run(); err != nil {
		return fmt.Errorf("%s, after %v: %w", name, time.Since(began), err)
	}
	c.out.Add(name+": time", "ms", float64(time.Since(began).Milliseconds()))
	c.out.Add(name+": round trips", "", float64(c.way.extend(0)-chain))
	return nil
}

func (c *cluster) runKadm(t task) error {
	if t.kadm == nil {
		return nil
	}
	client, err := kadm.NewOptClient(kgo.SeedBrokers(c.far...))
	if err != nil {
		return err
	}
	defer client.Close()
	return c.timed(t.args+", kadm", func() error { return t.kadm(client) })
}

func (c *cluster) runTool(t task, who string, cmd *exec.Cmd) error {
	var stdout bytes.Buffer
	cmd.Dir, cmd.Stdout = c.Dir, &stdout
	began := time.Now()
	name, peakMB := t.args+", "+who, 0.0
	err := c.timed(name, func() error {
		if err := cmd.Start(); err != nil {
			return err
		}
		defer time.AfterFunc(*limit, func() { _ = cmd.Process.Kill() }).Stop()
		ended := make(chan error)
		go func() { ended <- cmd.Wait() }()
		for {
			select {
			case err := <-ended:
				return err
			case <-time.After(5 * time.Millisecond):
				mb, _ := beside.PeakResidentMB(cmd.Process.Pid) // it fails once the tool has ended
				peakMB = max(peakMB, mb)
			}
		}
	})
	c.out.Add(name+": RSS", "MB", peakMB)
	if err != nil && time.Since(began) >= *limit {
		c.out.Add(name+": ended after", "s", limit.Seconds())
		return nil
	}
	if names := len(itemName.FindAllIndex(stdout.Bytes(), -1)); err == nil && t.names > 0 && names != t.names {
		return fmt.Errorf("%s printed %d names instead of %d", name, names, t.names)
	}
	return err
}

var itemName = regexp.MustCompile(`(topic|group)-\d`)
