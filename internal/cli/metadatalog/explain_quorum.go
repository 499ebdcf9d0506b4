package metadatalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/quorum"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// leaderPatience is how long to look for a controller that leads: elections take less.
	leaderPatience = 5 * time.Second
	// probePatience is how long one controller may take to answer.
	probePatience = 2 * time.Second
	// silentAfter: a voter that lives fetches several times a second; controller.quorum.fetch.timeout.ms is 2 s.
	silentAfter = 2 * time.Second
)

// explainQuorum asks the leader, or, if there is none, each controller that is known.
func explainQuorum(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	from, err := sourceOf(cmd)
	if err != nil {
		return err
	}
	if from.files != "" {
		l, err := ledgerOfFiles(from.files, true)
		if err != nil {
			return fmt.Errorf("ottla explain: %w", err)
		}
		end := l.End.Provenance
		fmt.Fprintf(s.Out, "These files end at offset %d, in epoch %d. Who leads now only the controllers know.\n", end.Offset, end.Epoch)
		printElections(s, l)
		return nil
	}
	patient := maps.Clone(from.props)
	patient["default.api.timeout.ms"] = fmt.Sprint(min(admin.Patience(from.props), leaderPatience).Milliseconds())
	q := &quorum.View{}
	err = q.Load(ctx, &quorum.Address{Streams: s, Server: from.server, Controller: from.controller, Props: patient})
	if err == nil {
		explainFollowers(s, q)
		l, err := ledgerOfCluster(ctx, s, q, patient, true)
		if err != nil {
			return fmt.Errorf("ottla explain: %w", err)
		}
		if len(l.Elections) == 0 {
			addCovered(ctx, s, q, patient, l)
		}
		printElections(s, l)
		return nil
	}
	if from.controller == "" {
		return fmt.Errorf("ottla explain: %w. The brokers are down or know of no active controller; "+
			"pass all controllers to --bootstrap-controller", err)
	}
	return explainLostQuorum(ctx, s, from)
}

// explainFollowers says what the leader knows of the others.
func explainFollowers(s *command.Streams, q *quorum.View) {
	leader, err := q.LeaderReplica()
	if err != nil {
		// It was removed, and leads until that is committed.
		leader = quorum.Replica{ID: q.Leader, LogEnd: q.HighWatermark, LastFetch: time.Now().UnixMilli()}
	}
	var problems []string
	alive := 0
	for _, v := range q.Voters {
		silent := time.Duration(leader.LastFetch-v.LastFetch) * time.Millisecond
		switch {
		case v.ID == q.Leader:
			alive++
		case v.LastFetch < 0:
			problems = append(problems, fmt.Sprintf("controller %d has not fetched in this epoch: it died, hangs, or cannot reach controller %d",
				v.ID, q.Leader))
		case silent > silentAfter:
			problems = append(problems, fmt.Sprintf("controller %d has not fetched for %v: it died, hangs, or cannot reach controller %d",
				v.ID, silent.Round(time.Second), q.Leader))
		case leader.LastFetch-v.LastCaughtUpMs > silentAfter.Milliseconds():
			alive++
			problems = append(problems, fmt.Sprintf("controller %d fetches, but lags by %d records: it catches up, or its disk is slow",
				v.ID, leader.LogEnd-v.LogEnd))
		default:
			alive++
		}
	}
	need := len(q.Voters)/2 + 1
	fmt.Fprintf(s.Out, "Controller %d leads the quorum in epoch %d. %d of %d voters follow it; %d are needed.\n",
		q.Leader, q.Epoch, alive, len(q.Voters), need)
	for _, p := range problems {
		fmt.Fprintln(s.Out, "  - "+p)
	}
	if len(problems) == 0 {
		return
	}
	if alive == need {
		fmt.Fprintln(s.Out, "  - if one more fails nothing can be changed any more, and no broker can be fenced")
	}
	fmt.Fprintln(s.Out, "What would heal it:\n  - start what does not run; where it runs, its log says whom it cannot reach\n"+
		"  - a controller that will not come back is taken out of the quorum with ottla metadata-quorum remove-controller, while a majority lives")
}

// printElections prints the last of them.
func printElections(s *command.Streams, l *explain.Ledger) {
	const shown = 5
	if len(l.Elections) > 0 {
		fmt.Fprintln(s.Out, "What the metadata log says about it:")
	}
	for _, e := range l.Elections[max(0, len(l.Elections)-shown):] {
		fmt.Fprintf(s.Out, "  offset %d  %s  controller %d was elected, epoch %d\n", e.Offset, e.Time.Format("2006-01-02 15:04:05.000"), e.Leader, e.Epoch)
	}
}

// explainLostQuorum asks each controller for itself. It learns the voter set from one that responds.
func explainLostQuorum(ctx context.Context, s *command.Streams, from source) error {
	seeds, err := admin.ParseBootstrap(from.controller)
	if err != nil {
		return err
	}
	named, voters := seeds, askVoters(ctx, seeds, from.props)
	if len(voters) > 0 {
		seeds = voters
	}
	var lines []string
	answering := 0
	for _, address := range seeds {
		leader, epoch, err := askEpoch(ctx, address, from.props)
		switch {
		case err != nil:
			lines = append(lines, fmt.Sprintf("%s does not answer: %v", address, err))
		case leader < 0:
			answering++
			lines = append(lines, fmt.Sprintf("%s runs, in epoch %d, and knows no leader", address, epoch))
		default:
			answering++
			lines = append(lines, fmt.Sprintf("%s runs, and takes controller %d for the leader, in epoch %d", address, leader, epoch))
		}
	}
	need := len(seeds)/2 + 1
	var running []string
	if answering < need && slices.ContainsFunc(named, func(address string) bool { return !slices.Contains(seeds, address) }) {
		running = responding(ctx, named, from.props)
	}
	hasMoved := len(running) > answering
	if hasMoved {
		lines = append(lines, fmt.Sprintf("controllers do run at %s, but the voters look for each other at the addresses above",
			strings.Join(running, ", ")))
	}
	if len(voters) > 0 {
		fmt.Fprintf(s.Out, "No controller leads. %d of the %d voters respond; an election needs %d.\n", answering, len(seeds), need)
	} else {
		fmt.Fprintf(s.Out, "No controller leads. %d of the %d named controllers respond. None reports the voter set; an election needs a majority of it.\n", answering, len(seeds))
	}
	for _, line := range lines {
		fmt.Fprintln(s.Out, "  - "+line)
	}
	fmt.Fprintln(s.Out, "Meanwhile brokers serve what they lead, but nothing is created or changed, "+
		"and nobody takes over from a broker that dies.\nWhat would heal it:")
	switch {
	case hasMoved:
		fmt.Fprintf(s.Out, movedVotersAdvice, need)
	case answering < need:
		fmt.Fprintf(s.Out, "  - start %d more of the controllers, with their disks: what is committed is on a majority of them\n", need-answering)
		fmt.Fprintln(s.Out, "  - if too many disks are lost for good: ottla metadata-quorum recover makes a new quorum of what is left")
	default:
		fmt.Fprintln(s.Out, "  - wait some seconds; if it stays so, they do not reach one another: their logs say whom they ask in vain")
	}
	if len(voters) == 0 {
		fmt.Fprintln(s.Out, "  - if the quorum has more controllers than these, name them all: more of them may be needed")
	}
	return nil
}

const movedVotersAdvice = `  - if their addresses have changed: make the old ones lead to them again; once they have a leader, they store the new ones
  - or stop all nodes and run ottla metadata-quorum recover --new-addresses; a static quorum only needs a new controller.quorum.voters
  - if only this machine cannot reach those addresses: see that %d voters run, and read in their logs whom they cannot reach
`

// responding returns the addresses at which a controller responds.
func responding(ctx context.Context, addresses []string, props map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		_, _, err := askEpoch(ctx, address, props)
		return err != nil
	})
}

// askVoters returns the voters' addresses from the first controller that reports them. Kafka's do not.
func askVoters(ctx context.Context, seeds []string, props map[string]string) (voters []string) {
	props = maps.Clone(props)
	props["client.id"] = raft.ExplainClientID
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: raftlog.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	for _, address := range seeds {
		resp, err := askController(ctx, address, props, req)
		if err != nil {
			continue
		}
		for _, node := range resp.(*kmsg.DescribeQuorumResponse).Nodes {
			if len(node.Listeners) > 0 {
				voters = append(voters, net.JoinHostPort(node.Listeners[0].Host, fmt.Sprint(node.Listeners[0].Port)))
			}
		}
		if len(voters) > 0 {
			break
		}
	}
	return voters
}

// askController sends one request to one controller.
func askController(ctx context.Context, address string, props map[string]string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address) // says more than the client does
	if err != nil {
		return nil, err
	}
	conn.Close()
	a, err := admin.New(&command.Streams{Err: new(strings.Builder)}, address, props)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	resp, err := a.Ask(ctx, kmsg.NameForKey(req.Key()), req)
	if err != nil {
		return nil, errors.New("it accepts connections but does not respond; the process may be frozen")
	}
	return resp, nil
}

// askEpoch asks a controller whom it takes for the leader. The question is one that only a leader of epoch 0 could answer with more.
func askEpoch(ctx context.Context, address string, props map[string]string) (leader, epoch int32, err error) {
	req := kmsg.NewPtrFetchRequest()
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = raftlog.Topic, uuid.Metadata
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = 0, 0
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	answer, err := askController(ctx, address, props, req)
	if err != nil {
		return 0, 0, err
	}
	r := answer.(*kmsg.FetchResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return 0, 0, fmt.Errorf("it is not a controller: %w", admin.AnswerError(r.ErrorCode, nil))
	}
	l := r.Topics[0].Partitions[0].CurrentLeader
	return l.LeaderID, l.LeaderEpoch, nil
}
