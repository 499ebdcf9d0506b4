package compare

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/storage"
)

// This file is --key. It reads all partitions, because clients hash a key in different ways. It also reads aborted and
// open transactions, because their values are in the files too.

// replicasAtOnce bounds the replicas that are searched at the same time.
const replicasAtOnce = 4

// readKey returns the key of --key or --key-base64, or nil without them.
func readKey(cmd *cobra.Command) ([]byte, error) {
	if err := command.RefuseTogether(cmd, "key", "key-base64"); err != nil {
		return nil, err
	}
	flags := command.GivenOf(cmd, "key", "key-base64")
	switch {
	case len(flags) == 0:
		return nil, nil
	case command.Text(cmd, flags[0]) == "": // as from a variable that is not set, and the result would look like a proof
		return nil, command.Usagef("--%s is empty", flags[0])
	case flags[0] == "key":
		return []byte(command.Text(cmd, "key")), nil
	}
	key, err := base64.StdEncoding.DecodeString(command.Text(cmd, "key-base64"))
	if err != nil {
		return nil, command.Usagef("--key-base64 is not base64 as console-consumer --json prints it: %v", err)
	}
	return key, nil
}

// keyRecords is what one replica has of a key.
type keyRecords struct {
	partition partition
	broker    int32
	leaderEnd admin.Result[int64] // the high watermark, which a follower learns a little later
	values    int
	lastValue int64 // an offset, or -1
	tombstone int64 // the offset of the last one, or -1
	err       error // why the replica was not read to its end
}

// findKey names the replicas that have a key. It fails unless all have been read, and none has a value.
func (r *run) findKey(ctx context.Context, pattern string, key []byte) error {
	partitions, unreadable, err := selectPartitions(ctx, r.brokers.client, pattern)
	if err != nil {
		return err
	}
	if len(partitions)+len(unreadable) == 0 {
		return errors.New("you may describe no compacted topic; name the topics with --topic")
	}
	var withValue, withTombstone, without, unread int
	for _, t := range unreadable {
		fmt.Fprintf(r.Out, "%s was not read: %v.\n", t.name, t.err)
		unread += max(t.partitions, 1)
	}
	found := r.searchReplicas(ctx, partitions, key)
	if ctx.Err() != nil {
		return errors.New("interrupted before all replicas were read")
	}
	for _, k := range found {
		switch {
		case k.values > 0:
			withValue++
			fmt.Fprintf(r.Out, "%s on broker %d has %s, the last at offset %d. %s\n", k.partition, k.broker, plural.Count(k.values, "value"), k.lastValue, k.fate())
		case k.err != nil:
			unread++
			fmt.Fprintf(r.Out, "%s on broker %d was not read: %v.\n", k.partition, k.broker, k.err)
		case k.tombstone >= 0:
			withTombstone++
			fmt.Fprintf(r.Out, "%s on broker %d has only a tombstone, at offset %d.\n", k.partition, k.broker, k.tombstone)
		default:
			without++
		}
	}
	fmt.Fprintf(r.Out, "Replicas: %d with a value, %d with only a tombstone, %d without the key, %d not read.\n", withValue, withTombstone, without, unread)
	if withValue+unread > 0 {
		return command.Exit(1)
	}
	fmt.Fprintf(r.Err, "That covers the logs, but no journal, backup or other copy; see %s\n", command.ManualURL+"guide/erase.md")
	return nil
}

func (k keyRecords) fate() string {
	switch {
	case k.err != nil:
		return fmt.Sprintf("It may have more: %v.", k.err)
	case k.tombstone > k.lastValue:
		return fmt.Sprintf("A tombstone follows at offset %d.", k.tombstone)
	}
	return "No tombstone follows."
}

func (r *run) searchReplicas(ctx context.Context, partitions []partition, key []byte) (all []keyRecords) {
	var names []storage.TopicPartition
	for _, p := range partitions {
		names = append(names, storage.TopicPartition{Topic: p.topic, Partition: p.index})
	}
	ends := r.brokers.client.ListOffsets(ctx, names, admin.OffsetTimes["latest"])
	for i, p := range partitions {
		for _, id := range slices.Sorted(slices.Values(p.replicas)) {
			all = append(all, keyRecords{partition: p, broker: id, leaderEnd: ends[names[i]]})
		}
	}
	slots := make(chan struct{}, replicasAtOnce)
	var searching sync.WaitGroup
	for i := range all {
		slots <- struct{}{}
		r.bar.Set("Replicas", int64(i), int64(len(all)))
		searching.Go(func() {
			r.searchReplica(ctx, &all[i], key)
			<-slots
		})
	}
	searching.Wait()
	r.bar.Clear()
	return all
}

func (r *run) searchReplica(ctx context.Context, k *keyRecords, key []byte) {
	reader := r.brokers.reader(k.partition, k.broker)
	reader.IncludesUncommitted = true
	for range attempts {
		k.err = k.search(ctx, reader, key)
		if !errors.Is(k.err, kerr.OffsetOutOfRange) && !kerr.IsRetriable(k.err) {
			break
		}
	}
	k.err = cmp.Or(k.err, k.leaderEnd.Err)
	if k.err == nil && !k.isInSync() { // it serves nothing above its own high watermark
		k.err = errors.New("it is not in the ISR; run again when it has caught up")
	}
}

func (k *keyRecords) isInSync() bool { return slices.Contains(k.partition.isr, k.broker) }

func (k *keyRecords) search(ctx context.Context, reader *reader, key []byte) error {
	k.values = 0
	k.lastValue, k.tombstone = -1, -1
	start, err := reader.LogStart(ctx)
	if err != nil {
		return err
	}
	reader.MoveTo(start)
	var awaited int64
	if k.isInSync() {
		awaited = k.leaderEnd.Value
	}
	end, err := reader.AwaitHighWatermark(ctx, awaited)
	if err != nil {
		return err
	}
	for {
		record, err := reader.Peek(ctx, end.High)
		if record == nil {
			return err
		}
		reader.Take()
		switch {
		case !bytes.Equal(record.Key, key):
		case record.Value == nil:
			k.tombstone = record.Offset
		default:
			k.values++
			k.lastValue = record.Offset
		}
	}
}
