package transaction

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewTransactions makes the command transactions, which stands in for kafka-transactions.
func NewTransactions(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "transactions",
		Short: "List and describe transactions; find and abort hanging ones",
		Example: `  ottla transactions list
  ottla transactions describe --transactional-id billing-1
  ottla transactions find-hanging --topic orders`,
		Annotations: command.ReadAs(command.Argparse4j),
		Args:        command.ArgparseChoice("list", "describe", "describe-producers", "abort", "find-hanging", "forceTerminateTransaction"),
		RunE:        func(*cobra.Command, []string) error { return command.Usage("a command is required") },
	}
	cmd.PersistentFlags().StringP("bootstrap-server", "b", "", "brokers to contact, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	cmd.PersistentFlags().String("command-config", "", "a properties `file` with client settings")
	command.VersionFlag(s, cmd)
	t := &tool{streams: s, root: cmd}

	f := t.add(command.Prints, "list", "List the transactional ids", t.list).Flags()
	f.Int64Var(&t.longerThanMs, "duration-filter", -1, "only transactions that started more than this many `ms` ago")
	f.StringVar(&t.id, "transactional-id-pattern", "", "only ids that match this regular `expression`")
	f = t.add(command.Prints, "describe", "Describe a transactional id", t.describe, "transactional-id").Flags()
	f.StringVar(&t.id, "transactional-id", "", "the transactional `id`")
	f = t.add(command.Changes, "forceTerminateTransaction", "Abort the transaction of an id and fence its producer", t.terminate, "transactionalId").Flags()
	f.StringVar(&t.id, "transactionalId", "", "the transactional `id`")
	t.addPartitionCommands()
	return cmd
}

// tool is one run of the command, with the values of its flags.
type tool struct {
	*admin.Client
	streams   *command.Streams
	root, cmd *cobra.Command

	id                     string
	longerThanMs           int64
	partition              storage.TopicPartition
	broker, timeoutMinutes int32
	startOffset            int64
	marker                 kmsg.WriteTxnMarkersRequestMarker
}

func (t *tool) add(job command.Job, name, short string, run func(context.Context) error, required ...string) *cobra.Command {
	sub := &cobra.Command{Use: name, Short: short, Args: command.ArgparseNoArgs}
	sub.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if t.cmd = cmd; t.streams.AsKafka {
			required = append(required, "bootstrap-server")
		}
		if err := command.ArgparseRequired(cmd, required...); err != nil {
			return err
		}
		if t.Client, err = admin.Dial(cmd.Context(), t.streams, cmd); err != nil {
			return err
		}
		defer t.Close()
		return admin.Classed(run(cmd.Context()))
	}
	t.root.AddCommand(sub)
	return command.Declare(sub, job)
}

// printTable prints rows below a header of titles that blanks separate.
func (t *tool) printTable(header string, rows [][]string) {
	_ = command.PrintTable(t.Out, append([][]string{strings.Fields(header)}, rows...)) // as for the tool's other output
}

func number[N int16 | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

func numberOrNone(n int64) string {
	if n < 0 {
		return "None"
	}
	return number(n)
}

// listed is a transactional id in a listing.
type listed struct {
	kmsg.ListTransactionsResponseTransactionState
	coordinator int32
}

// listTransactions returns, with an error, those that it has found.
func listTransactions(ctx context.Context, client *admin.Client, filter kmsg.ListTransactionsRequest) ([]listed, error) {
	return admin.List(ctx, client, admin.Transactions, func(n admin.Node, found map[string]listed) error {
		resp, err := new(filter).RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, s := range resp.TransactionStates {
			found[s.TransactionalID] = listed{s, n.ID}
		}
		return admin.AnswerError(resp.ErrorCode, nil)
	})
}

func (t *tool) list(ctx context.Context) error {
	filter := kmsg.ListTransactionsRequest{DurationFilterMillis: t.longerThanMs}
	if t.id != "" {
		filter.TransactionalIDPattern = &t.id
	}
	all, err := listTransactions(ctx, t.Client, filter)
	err = t.ExcuseOffline(err)
	if err != nil && len(all) == 0 {
		return err
	}
	slices.SortStableFunc(all, func(a, b listed) int { return cmp.Compare(a.coordinator, b.coordinator) })
	var rows [][]string
	for _, s := range all {
		rows = append(rows, []string{s.TransactionalID, number(s.coordinator), number(s.ProducerID), s.TransactionState})
	}
	t.printTable("TransactionalId Coordinator ProducerId TransactionState", rows)
	return err
}

type descriptions = admin.Results[string, kadm.DescribedTransaction]

func describeTransactions(ctx context.Context, client *admin.Client, ids ...string) descriptions {
	return admin.Each(ctx, client.Coordinators(admin.Transactions), ids, func(n admin.Node, ids []string, out descriptions) error {
		resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}).RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, s := range resp.TransactionStates {
			d := kadm.DescribedTransaction{
				Coordinator: n.ID, TxnID: s.TransactionalID, State: s.State, TimeoutMillis: s.TimeoutMillis,
				StartTimestamp: s.StartTimestamp, ProducerID: s.ProducerID, ProducerEpoch: s.ProducerEpoch,
			}
			for _, topic := range s.Topics {
				d.Topics.Add(topic.Topic, topic.Partitions...)
			}
			out.Set(s.TransactionalID, d, kerr.ErrorForCode(s.ErrorCode))
		}
		return nil
	})
}

func (t *tool) describe(ctx context.Context) error {
	d, err := describeTransactions(ctx, t.Client, t.id).Get(t.id)
	if err != nil {
		return fmt.Errorf("describe transactional id %q: %w", t.id, err)
	}
	duration := "None"
	if d.StartTimestamp >= 0 {
		duration = number(time.Now().UnixMilli() - d.StartTimestamp)
	}
	var partitions []string
	for _, topic := range d.Topics.Sorted() {
		for _, p := range topic.Partitions {
			partitions = append(partitions, topic.Topic+"-"+number(p))
		}
	}
	t.printTable("CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs "+
		"CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions", [][]string{{
		number(d.Coordinator), t.id, number(d.ProducerID), number(d.ProducerEpoch), d.State, number(d.TimeoutMillis),
		numberOrNone(d.StartTimestamp), duration, strings.Join(partitions, ","),
	}})
	return nil
}

// terminate starts a new epoch of the transactional id, as a new producer would.
func (t *tool) terminate(ctx context.Context) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &t.id, 30_000
	_, err := admin.One(ctx, t.Coordinators(admin.Transactions), t.id, func(n admin.Node) (admin.Done, error) {
		resp, err := req.RequestWith(ctx, n)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil && resp.ProducerEpoch == 0 {
			fmt.Fprintf(t.Err, "Transactional id %q got its first epoch, as an unknown id does; ottla transactions list shows the known ids.\n", t.id)
		}
		return admin.Done{}, err
	})
	if err != nil {
		return fmt.Errorf("terminate the transaction of %q: %w", t.id, err)
	}
	return nil
}
