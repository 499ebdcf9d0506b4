package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NewMetadataQuorum makes the command metadata-quorum, which stands in for kafka-metadata-quorum.
func NewMetadataQuorum(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "metadata-quorum",
		Short: "Describe the controller quorum, and add or remove controllers",
		Long: `Describe and change the quorum of controllers that holds the cluster's metadata, as
kafka-metadata-quorum.sh does. It shows the leader, the epoch and each replica's lag, and adds or
removes controllers. Unlike Kafka's tool, it can also recover a quorum that has lost its majority.`,
		Example: `  ottla metadata-quorum describe --status
  ottla metadata-quorum describe --replication --human-readable
  ottla metadata-quorum --bootstrap-controller localhost:9093 describe --status
  ottla metadata-quorum --command-config controller.properties add-controller
  ottla metadata-quorum remove-controller --controller-id 3 --controller-directory-id 07R5amHmR32VDA6jHkGbTA
  ottla metadata-quorum recover --config controller.properties`,
		Annotations: command.ReadAs(command.Argparse4j),
		Args:        command.UnknownSubcommand(quorumSubcommands),
		RunE: func(cmd *cobra.Command, args []string) error {
			return command.Usage("name a subcommand: " + quorumSubcommands)
		},
	}
	p := cmd.PersistentFlags()
	p.StringP("bootstrap-server", "b", "", "brokers to ask, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+
		"; one of the two is required when called as Kafka's script)")
	p.String("bootstrap-controller", "", "controllers to ask instead, as `host:port[,host:port]`")
	p.String("command-config", "", "a properties `file` of client settings; for add-controller, the new controller's configuration")
	describe := &cobra.Command{
		Use:   "describe (--status | --replication [--human-readable])",
		Short: "Show the state of the quorum",
		Args:  command.ArgparseNoArgs,
		RunE:  func(cmd *cobra.Command, args []string) error { return describeQuorum(cmd.Context(), s, cmd) },
	}
	command.OfferJSON(s, describe)
	f := describe.Flags()
	f.Bool("status", false, "a summary: leader, epoch, high watermark, voters, observers")
	f.Bool("replication", false, "a table: the log end and the lag of each voter and observer")
	f.Bool("human-readable", false, "with --replication: times as \"123 ms ago\"")
	cmd.AddCommand(command.Declare(describe, command.Prints), newAddController(s), newRemoveController(s), newRecover(s))
	return cmd
}

// Address is what the flags say of the cluster to ask.
type Address struct {
	*command.Streams
	Server, Controller string // one of them is empty
	Props              map[string]string
	Hurry              time.Duration // see admin.Client.Hurry
}

func addressOf(s *command.Streams, cmd *cobra.Command) (*Address, error) {
	c := &Address{Streams: s}
	c.Server = command.Text(cmd, "bootstrap-server")
	c.Controller = command.Text(cmd, "bootstrap-controller")
	switch {
	case c.Server != "" && c.Controller != "":
		return nil, command.Usage("give only one of --bootstrap-server and --bootstrap-controller")
	case c.Server == "" && c.Controller == "" && s.AsKafka:
		return nil, command.Usage("give --bootstrap-server or --bootstrap-controller")
	case c.Server == "" && c.Controller == "":
		c.Server = admin.DefaultBootstrap
	}
	if file := command.Text(cmd, "command-config"); file != "" {
		if _, err := os.Stat(file); err != nil {
			return nil, fmt.Errorf("--command-config: %s does not exist", file)
		}
	}
	var err error
	c.Props, err = admin.ReadClientFile(s.Err, command.Text(cmd, "command-config"))
	return c, err
}

func describeQuorum(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	c, err := addressOf(s, cmd)
	if err != nil {
		return err
	}
	status, replication := command.Given(cmd, "status"), command.Given(cmd, "replication")
	human, _ := cmd.Flags().GetBool("human-readable")
	switch {
	case status && replication:
		return errors.New("describe takes --status or --replication, not both")
	case status && human:
		return errors.New("--human-readable needs --replication")
	case human && s.JSON != nil:
		return command.Usage("--human-readable cannot be combined with --json")
	case !status && !replication && s.JSON == nil:
		return errors.New("describe needs --status or --replication")
	}
	q := &View{}
	if err := q.Load(ctx, c); err != nil {
		return err
	}
	if s.JSON != nil {
		s.JSON.Add(q.json())
		return nil
	}
	if status {
		return q.printStatus(s.Out)
	}
	return q.printReplication(s.Out, human, time.Now().UnixMilli())
}

// View is what one run of the tool learned.
type View struct {
	clusterID     string
	Leader        int32
	Epoch         int32
	HighWatermark int64
	Voters        []Replica
	observers     []Replica
	Endpoints     map[int32][]string // by node, NAME://host:port
}

// Replica is a voter or an observer, as the leader sees it.
type Replica struct {
	ID                        int32
	dir                       uuid.UUID
	LogEnd                    int64
	LastFetch, LastCaughtUpMs int64 // -1 when the leader does not know
}

// dial connects to the cluster. Of controllers it takes the active one: only that one knows, and decides.
func (c *Address) dial(ctx context.Context) (*admin.Client, error) {
	a, err := admin.New(c.Streams, cmp.Or(c.Controller, c.Server), c.Props)
	if err != nil {
		return nil, err
	}
	a.Hurry = c.Hurry
	if c.Controller == "" {
		return a, nil
	}
	return a.ToActiveController(ctx)
}

// Load asks the cluster.
func (q *View) Load(ctx context.Context, c *Address) error {
	a, err := c.dial(ctx)
	if err != nil {
		return err
	}
	defer a.Close()
	cluster, err := a.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return err
	}
	q.clusterID = cluster.ClusterID
	answer, err := a.Ask(ctx, "describeMetadataQuorum", admin.NewQuorumRequest())
	if err != nil {
		return err
	}
	return q.read(answer.(*kmsg.DescribeQuorumResponse))
}

func (q *View) read(answer *kmsg.DescribeQuorumResponse) error {
	if err := admin.AnswerError(answer.ErrorCode, answer.ErrorMessage); err != nil {
		return err
	}
	if len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
		return fmt.Errorf("the DescribeQuorum response has %d topics instead of one", len(answer.Topics))
	}
	p := answer.Topics[0].Partitions[0]
	if err := admin.AnswerError(p.ErrorCode, p.ErrorMessage); err != nil {
		return err
	}
	q.Leader, q.Epoch, q.HighWatermark = p.LeaderID, p.LeaderEpoch, p.HighWatermark
	for _, v := range p.CurrentVoters {
		q.Voters = append(q.Voters, Replica{v.ReplicaID, v.ReplicaDirectoryID, v.LogEndOffset, v.LastFetchTimestamp, v.LastCaughtUpTimestamp})
	}
	for _, v := range p.Observers {
		q.observers = append(q.observers, Replica{v.ReplicaID, v.ReplicaDirectoryID, v.LogEndOffset, v.LastFetchTimestamp, v.LastCaughtUpTimestamp})
	}
	q.Endpoints = map[int32][]string{}
	for _, n := range answer.Nodes {
		for _, l := range n.Listeners {
			q.Endpoints[n.NodeID] = append(q.Endpoints[n.NodeID],
				fmt.Sprintf("%s://%s", l.Name, net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))))
		}
	}
	return nil
}

// LeaderReplica is the leader's row among the voters.
func (q *View) LeaderReplica() (Replica, error) {
	for _, v := range q.Voters {
		if v.ID == q.Leader {
			return v, nil
		}
	}
	return Replica{}, fmt.Errorf("leader %d of the metadata quorum is not among its voters", q.Leader)
}

func (q *View) printStatus(w io.Writer) error {
	leader, err := q.LeaderReplica()
	if err != nil {
		return err
	}
	slowest := slices.MinFunc(q.Voters, func(a, b Replica) int { return cmp.Compare(a.LogEnd, b.LogEnd) })
	lagMs := int64(-1)
	switch {
	case slowest.ID == leader.ID && slowest.dir == leader.dir:
		lagMs = 0
	case leader.LastCaughtUpMs >= 0 && slowest.LastCaughtUpMs >= 0:
		lagMs = leader.LastCaughtUpMs - slowest.LastCaughtUpMs
	}
	_, err = fmt.Fprintf(w, "ClusterId:              %s\n"+
		"LeaderId:               %d\n"+
		"LeaderEpoch:            %d\n"+
		"HighWatermark:          %d\n"+
		"MaxFollowerLag:         %d\n"+
		"MaxFollowerLagTimeMs:   %d\n"+
		"CurrentVoters:          %s\n"+
		"CurrentObservers:       %s\n",
		q.clusterID, q.Leader, q.Epoch, q.HighWatermark, leader.LogEnd-slowest.LogEnd, lagMs,
		q.replicaList(q.Voters), q.replicaList(q.observers))
	return err
}

// replicaList is a list of replicas in the JSON-like form of Kafka's tool.
func (q *View) replicaList(replicas []Replica) string {
	var items []string
	for _, r := range replicas {
		dir := "null"
		if r.dir != uuid.Zero {
			dir = `"` + r.dir.String() + `"`
		}
		item := fmt.Sprintf(`{"id": %d, "directoryId": %s`, r.ID, dir)
		if ends := q.Endpoints[r.ID]; len(ends) > 0 {
			item += `, "endpoints": ["` + strings.Join(ends, `", "`) + `"]`
		}
		items = append(items, item+"}")
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (q *View) printReplication(w io.Writer, human bool, nowMs int64) error {
	leader, err := q.LeaderReplica()
	if err != nil {
		return err
	}
	rows := [][]string{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}}
	add := func(r Replica, status string) error {
		fetched, err := quorumTime(r.LastFetch, "last fetch", human, nowMs)
		if err != nil {
			return err
		}
		caught, err := quorumTime(r.LastCaughtUpMs, "last caught up", human, nowMs)
		if err != nil {
			return err
		}
		rows = append(rows, []string{strconv.Itoa(int(r.ID)), r.dir.String(), strconv.FormatInt(r.LogEnd, 10),
			strconv.FormatInt(leader.LogEnd-r.LogEnd, 10), fetched, caught, status})
		return nil
	}
	if err := add(leader, "Leader"); err != nil {
		return err
	}
	for _, v := range q.Voters {
		if v.ID != q.Leader {
			if err := add(v, "Follower"); err != nil {
				return err
			}
		}
	}
	for _, o := range q.observers {
		if err := add(o, "Observer"); err != nil {
			return err
		}
	}
	return command.PrintTable(w, rows)
}

// quorumTime is a time of the leader's clock in milliseconds, as a number or as how long ago that was.
func quorumTime(ms int64, what string, human bool, nowMs int64) (string, error) {
	if ms == -1 || !human {
		return strconv.FormatInt(ms, 10), nil
	}
	if ms <= 0 || ms > nowMs {
		return "", fmt.Errorf("the %s time %d is ahead of this machine's clock, %d; synchronize the clocks or drop --human-readable",
			what, ms, nowMs)
	}
	return fmt.Sprintf("%d ms ago", nowMs-ms), nil
}

const quorumSubcommands = "describe, add-controller, remove-controller or recover"
