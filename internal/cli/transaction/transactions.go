package transaction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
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
	cmd.PersistentFlags().String("bootstrap-server", "", "brokers to contact, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	cmd.PersistentFlags().String("command-config", "", "a properties `file` with client settings")
	command.VersionFlag(s, cmd)
	t := &tool{streams: s, root: cmd}

	f := t.add("list", "List the transactional ids", t.list).Flags()
	f.Int64Var(&t.longerThanMs, "duration-filter", -1, "only transactions that started more than this many `ms` ago")
	f.StringVar(&t.id, "transactional-id-pattern", "", "only ids that match this regular `expression`")
	f = t.add("describe", "Describe a transactional id", t.describe, "transactional-id").Flags()
	f.StringVar(&t.id, "transactional-id", "", "the transactional `id`")
	f = t.add("forceTerminateTransaction", "Abort the transaction of an id and fence its producer", t.terminate, "transactionalId").Flags()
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

func (t *tool) add(name, short string, run func(context.Context) error, required ...string) *cobra.Command {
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
		ctx, cancel := context.WithTimeout(cmd.Context(), t.Timeout)
		defer cancel()
		if _, err := t.DescribeCluster(ctx, false); err != nil { // waits until there is a broker
			return err
		}
		return run(ctx)
	}
	t.root.AddCommand(sub)
	return sub
}

// printTable prints columns that are padded to their widest cell and end with a tab.
func (t *tool) printTable(header string, rows [][]string) {
	rows = append([][]string{strings.Fields(header)}, rows...)
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], len(cell))
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			fmt.Fprintf(t.Out, "%-*s\t", widths[i], cell)
		}
		fmt.Fprintln(t.Out)
	}
}

func number[N int16 | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

func numberOrNone(n int64) string {
	if n < 0 {
		return "None"
	}
	return number(n)
}

func (t *tool) list(ctx context.Context) error {
	req := kmsg.NewPtrListTransactionsRequest()
	if req.DurationFilterMillis = t.longerThanMs; t.id != "" {
		req.TransactionalIDPattern = &t.id
	}
	shards := t.Routed().RequestSharded(ctx, req)
	slices.SortFunc(shards, func(a, b kgo.ResponseShard) int { return cmp.Compare(a.Meta.NodeID, b.Meta.NodeID) })
	var rows [][]string
	for _, shard := range shards {
		resp, ok := shard.Resp.(*kmsg.ListTransactionsResponse)
		if ok && shard.Err == nil {
			shard.Err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if shard.Err != nil {
			return fmt.Errorf("list the transactions of broker %d: %w", shard.Meta.NodeID, shard.Err)
		}
		for _, s := range resp.TransactionStates {
			rows = append(rows, []string{s.TransactionalID, number(shard.Meta.NodeID), number(s.ProducerID), s.TransactionState})
		}
	}
	t.printTable("TransactionalId Coordinator ProducerId TransactionState", rows)
	return nil
}

func (t *tool) describe(ctx context.Context) error {
	var d kadm.DescribedTransaction
	err := admin.Patiently(ctx, func() error {
		all, err := t.Kadm().DescribeTransactions(ctx, t.id)
		d = all[t.id]
		return cmp.Or(err, d.Err)
	})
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
	for {
		resp, err := req.RequestWith(ctx, t.Routed())
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, kerr.ConcurrentTransactions):
			return fmt.Errorf("terminate the transaction of %q: %w", t.id, err)
		}
		<-time.After(20 * time.Millisecond)
	}
}
