package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// EpochEnd is the highest leader epoch of a log up to the one that was asked for, and where it ends.
type EpochEnd struct {
	Epoch  int32
	Offset int64
}

// EpochEnds asks the leaders where an epoch of each partition ends. With an error, the result lacks some.
func (c *Cluster) EpochEnds(m *Metadata, epochs map[Partition]int32, done func(map[Partition]EpochEnd, error)) {
	requests := map[string]*protocol.OffsetForLeaderEpochRequest{}
	for _, p := range slices.SortedFunc(maps.Keys(epochs), Partition.Compare) {
		leader := m.Leader(p)
		req := cmp.Or(requests[leader.Addr], &protocol.OffsetForLeaderEpochRequest{ReplicaId: -1})
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			req.Topics = append(req.Topics, protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{
			Partition: p.Index, CurrentLeaderEpoch: leader.Epoch, LeaderEpoch: epochs[p],
		})
		requests[leader.Addr] = req
	}
	ends, addresses := map[Partition]EpochEnd{}, slices.Sorted(maps.Keys(requests))
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		ask(c, addresses[i], requests[addresses[i]], 4, func(resp *protocol.OffsetForLeaderEpochResponse, err error) {
			if err != nil {
				next(err)
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if name := (Partition{t.Topic, p.Partition}); p.ErrorCode == kerr.None {
						ends[name] = EpochEnd{p.LeaderEpoch, p.EndOffset}
					} else {
						err = fmt.Errorf("the leader of %s responds with %s", name, kerr.Name(p.ErrorCode))
					}
				}
			}
			next(err)
		})
	}, func(err error) {
		if err == nil && len(ends) < len(epochs) {
			err = errors.New("a leader left partitions out of its OffsetForLeaderEpoch response")
		}
		done(ends, err)
	})
}

// Committing reports, for each producer whose transactional id the user may describe, whether its commit
// markers are being written. With an error, the result lacks some. A broker before Kafka 3.0 lists none.
func (c *Cluster) Committing(m *Metadata, done func(map[int64]bool, error)) {
	committing, addresses := map[int64]bool{}, m.Addresses()
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		askBuilt(c, addresses[i], func(v rpc.Versions) (protocol.Request, error) {
			if _, ok := v[protocol.KeyListTransactions]; !ok {
				return nil, errors.ErrUnsupported
			}
			return protocol.NewListTransactionsRequest(), nil
		}, 0, func(resp *protocol.ListTransactionsResponse, err error) {
			switch {
			case errors.Is(err, errors.ErrUnsupported):
				err = nil
			case err == nil && resp.ErrorCode != kerr.None:
				err = fmt.Errorf("broker %s does not list its transactions: %s", addresses[i], kerr.Name(resp.ErrorCode))
			case err == nil:
				for _, t := range resp.TransactionStates {
					committing[t.ProducerId] = committing[t.ProducerId] || t.TransactionState == "PrepareCommit"
				}
			}
			next(err)
		})
	}, func(err error) { done(committing, err) })
}
