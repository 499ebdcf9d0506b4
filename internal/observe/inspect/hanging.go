package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/replica"
)

// This file finds the transactions that are open in a partition, and that no coordinator will end. Aborting a live
// transaction loses records, so one counts only if every shard of the coordinator has denied it, and it is still open afterwards.

// maxHanging bounds the hanging transactions that one broker reports.
const maxHanging = 100

// claimsAmong ignores the viewer's rights, so that an id that the viewer may not describe cannot make a transaction look hanging.
var claimsAmong = within(inquiryTimeout, defineOnBroker("claims", func(i *Inspector, ctx context.Context, wanted []txn.Claim) ([]txn.ShardClaims, error) {
	return Await(ctx, func(done func([]txn.ShardClaims)) {
		i.n.Broker().Coordinators().Transactions().ClaimsAmong(wanted, done)
	})
}).onOwnConnection())

// idleTransaction is open in a partition that this broker leads.
type idleTransaction struct {
	condition.HangingTransaction
	claim  txn.Claim
	seenAt time.Duration // on the monotonic clock, when Idle was read
}

func (i *Inspector) surveyHanging(ctx context.Context, of ProgressOf, minIdle time.Duration) *condition.HangingSurvey {
	var suspects []idleTransaction
	i.n.Replicas().Each(func(p *replica.Partition) { suspects = append(suspects, i.idleTransactions(p, minIdle)...) })
	survey := new(condition.HangingSurvey)
	if suspects == nil {
		return survey
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	latest := i.inquiries.latest(ctx, suspects, func(wanted []txn.Claim) (map[txn.Claim]bool, error) {
		return i.askCoordinators(wanted, of.Silent)
	})
	access := i.Context(of.Viewer)
	var denied []idleTransaction
	unchecked := 0
	for _, t := range suspects {
		switch {
		case !access.May(acl.Describe, acl.ResourceTopic, t.Topic), !i.isStillIdle(t, minIdle):
		case !latest.covers(t):
			unchecked++
		case latest.claimed[t.claim]:
		case latest.err != nil:
			unchecked++
		default:
			denied = append(denied, t)
		}
	}
	if unchecked > 0 {
		survey.Gap = fmt.Sprintf("%s without a recent record, because %v", plural.Count(unchecked, "open transaction"), cmp.Or(latest.err, errSlowCoordinators))
	}
	slices.SortFunc(denied, func(a, b idleTransaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Start, b.Start))
	})
	for _, t := range denied[:min(len(denied), maxHanging)] {
		survey.Transactions = append(survey.Transactions, t.HangingTransaction)
	}
	if len(denied) > maxHanging {
		survey.Gap = fmt.Sprintf("the details of %d more, which appear once others have ended", len(denied)-maxHanging+unchecked)
	}
	return survey
}

// idleTransactions leaves out the transactions that a mirror or a restore has copied, whose markers come the same way.
func (i *Inspector) idleTransactions(p *replica.Partition, minIdle time.Duration) (all []idleTransaction) {
	if p == nil || !p.IsLeader() {
		return nil
	}
	log := p.Log()
	if log == nil || log.LastStableOffset() >= log.HighWatermark() { // this takes no lock, which a hanging disk may hold
		return nil
	}
	for _, open := range log.OpenTransactions() {
		idle := log.ProducerIdleFor(open.ID)
		if idle < minIdle || open.ID >= replica.FirstMirroredProducerID {
			continue
		}
		all = append(all, idleTransaction{
			condition.HangingTransaction{
				Topic: p.Topic, Partition: p.Name().Partition, Leader: i.n.ID(),
				Start: open.TxnStart, LogStart: log.StartOffset(), End: log.HighWatermark(), Idle: idle,
			},
			txn.Claim{ProducerID: open.ID, Partition: txn.Partition{Topic: p.Topic, Index: p.Name().Partition}},
			i.n.Env().Monotonic(),
		})
	}
	return all
}

// isStillIdle is false for a transaction whose marker has arrived while the coordinators were asked.
func (i *Inspector) isStillIdle(t idleTransaction, minIdle time.Duration) bool {
	p, _ := i.replica(t.Topic, t.Partition)
	return slices.ContainsFunc(i.idleTransactions(p, minIdle), func(now idleTransaction) bool { return now.claim == t.claim && now.Start == t.Start })
}

// askCoordinators returns the claims that the coordinators have. With an error, they may have others too.
func (i *Inspector) askCoordinators(wanted []txn.Claim, silent []int32) (map[txn.Claim]bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), inquiryTimeout)
	defer cancel()
	brokers := slices.DeleteFunc(i.leadersOf([]string{txn.StateTopic}), func(id int32) bool { return slices.Contains(silent, id) })
	replies := claimsAmong.AskAll(ctx, i, brokers, wanted)
	claimed := map[txn.Claim]bool{}
	for _, reply := range replies {
		for _, shard := range reply.Value {
			for _, c := range shard.Claims {
				claimed[c] = true
			}
		}
	}
	return claimed, checkAllShards(i.n.Image().Topics.ByName(txn.StateTopic), replies)
}

// checkAllShards fails unless the present leader of each partition of __transaction_state has replied for it.
func checkAllShards(state *image.Topic, replies []Reply[[]txn.ShardClaims]) error {
	for index, p := range cmp.Or(state, new(image.Topic)).Partitions {
		at := slices.IndexFunc(replies, func(r Reply[[]txn.ShardClaims]) bool { return r.Node == p.Leader })
		isCurrent := func(s txn.ShardClaims) bool { return s.Shard == int32(index) && s.LeaderEpoch == p.LeaderEpoch }
		switch {
		case !p.HasLeader():
			return fmt.Errorf("%s-%d has no leader", txn.StateTopic, index)
		case at < 0:
			return fmt.Errorf("the coordinator on broker %d has not responded", p.Leader)
		case replies[at].Err != nil:
			return fmt.Errorf("the coordinator on broker %d cannot be asked: %w", p.Leader, replies[at].Err)
		case !slices.ContainsFunc(replies[at].Value, isCurrent):
			return fmt.Errorf("broker %d has not loaded %s-%d", p.Leader, txn.StateTopic, index)
		}
	}
	return nil
}
