package transaction

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/storage"
)

// Blocking names the transaction that holds back a partition's last stable offset. It is empty if
// there is none, or if the partition's leader does not respond.
func Blocking(ctx context.Context, client *admin.Client, tp storage.TopicPartition) string {
	ctx, cancel := client.Within(ctx, client.ShortWait()*2/5) // an explanation stays quick when brokers are down
	defer cancel()
	open, _ := openTransactions(ctx, client, tp)
	if len(open) == 0 {
		return ""
	}
	p := open[0]
	known, err := transactionsOf(ctx, client, p)
	return fmt.Sprintf("An open transaction of producer %d holds the last stable offset at %d, where read_committed consumers wait. %s",
		p.ProducerID, p.CurrentTxnStartOffset, p.transactionText(known[p.ProducerID], err))
}

// OpenIn describes each transaction that is open in a partition, the oldest first.
func OpenIn(ctx context.Context, client *admin.Client, tp storage.TopicPartition) (lines []string, _ error) {
	open, err := openTransactions(ctx, client, tp)
	known, unlisted := transactionsOf(ctx, client, open...)
	for _, p := range open {
		lines = append(lines, fmt.Sprintf("Producer %d has an open transaction. %s", p.ProducerID, p.transactionText(known[p.ProducerID], unlisted)))
	}
	return lines, err
}

func openTransactions(ctx context.Context, client *admin.Client, tp storage.TopicPartition) ([]producer, error) {
	all, err := describeProducers(ctx, client.Leaders(), []storage.TopicPartition{tp})
	all = slices.DeleteFunc(all, func(p producer) bool { return p.CurrentTxnStartOffset < 0 })
	slices.SortFunc(all, func(a, b producer) int { return cmp.Compare(a.CurrentTxnStartOffset, b.CurrentTxnStartOffset) })
	return all, err
}

// transactionText says what the coordinators know. err is why they may know more.
func (p producer) transactionText(d kadm.DescribedTransaction, err error) string {
	switch isKnown := d.Topics.Lookup(p.Topic, p.Partition); {
	case !isKnown && err != nil:
		return fmt.Sprintf("Its coordinator is unavailable: %v.", err)
	case !isKnown:
		return "No coordinator lists it to this user: see ottla transactions find-hanging."
	default:
		return fmt.Sprintf("Its transactional id is %q: state %s, started %v ago, timeout %v.", d.TxnID, d.State,
			time.Since(time.UnixMilli(d.StartTimestamp)).Round(time.Second), duration.Millis(d.TimeoutMillis))
	}
}
