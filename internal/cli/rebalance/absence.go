package rebalance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
)

// This file decides which brokers a run waits for, and what their absence means for its result.

// awaitBrokers surveys the cluster until the brokers that stay are in sync, for up to --stall-timeout.
// A plan made right after a broker's restart would leave out all of its partitions.
func (r *run) awaitBrokers(ctx context.Context, s *survey) (*survey, error) {
	deadline, told := time.Now().Add(r.stallTimeout), false
	for pause := minPoll; len(r.unready(s)) > 0 && time.Now().Before(deadline); pause = min(2*pause, 2*maxPoll) {
		if !told {
			told = true
			r.warn("Waiting up to %v for %s to catch up.", r.stallTimeout, brokerNames(r.unready(s)))
		}
		err := admin.Sleep(ctx, pause)
		if err == nil {
			s, err = r.survey(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, id := range r.unready(s) {
		r.absent[id] = true
		r.warn("Broker %d has not caught up, so the run goes on without it.", id)
	}
	return s, nil
}

// unready returns the brokers that the first plan waits for. One that is down does not hinder a removal
// or a new factor, and one that is unregistered is not expected back.
func (r *run) unready(s *survey) []int32 {
	ids := r.laggards(s)
	for _, b := range s.Brokers {
		if r.onlyEvens() && b.Health == balance.Down && s.replicas[b.ID] > 0 && r.node(b.ID) != nil {
			ids = append(ids, b.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// laggards returns the running brokers that stay, have a replica out of sync, and are still waited for.
func (r *run) laggards(s *survey) (ids []int32) {
	for _, b := range s.Brokers {
		if s.outOfSync[b.ID] > 0 && !b.Drain && !r.absent[b.ID] {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// awaited returns the brokers that are down or lagging, and that the run has not given up on.
func (r *run) awaited(s *survey) (ids []int32) {
	for _, b := range s.Brokers {
		if b.Health != balance.Healthy && !b.Drain && !r.absent[b.ID] && (s.replicas[b.ID] > 0 || r.meter.plans > 0) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (r *run) giveUpOn(ids []int32) {
	for _, id := range ids {
		if !r.absent[id] && !slices.Contains(r.Remove, id) {
			r.absent[id], r.lost = true, append(r.lost, id)
			r.warn("Broker %d has not come back, so the run goes on without it.", id)
		}
	}
}

// checkComplete fails if the run has lost a broker on its way, or if it should only even out and had to
// leave out partitions whose replicas are down or out of sync.
func (r *run) checkComplete(s *survey) error {
	var lost, behind, failed []int32
	for _, b := range s.Brokers {
		switch {
		case b.Health != balance.Healthy && slices.Contains(r.lost, b.ID):
			lost = append(lost, b.ID)
		case r.onlyEvens() && (s.outOfSync[b.ID] > 0 || b.Health == balance.Down && s.replicas[b.ID] > 0):
			behind = append(behind, b.ID)
		case r.onlyEvens() && s.lost[b.ID] > 0:
			failed = append(failed, b.ID)
		}
	}
	switch {
	case len(lost) > 0:
		return fmt.Errorf("the cluster is not even, because the run lost %s; repeat the command after the restart",
			brokerNames(lost))
	case len(behind) > 0:
		return fmt.Errorf("the partitions that are down or out of sync on %s are not evened out; repeat the command "+
			"once they are in sync, or use --remove-brokers", brokerNames(behind))
	case len(failed) > 0:
		return fmt.Errorf("replicas remain in a failed directory of %s; add a broker, or replace the disk and restart",
			brokerNames(failed))
	}
	return nil
}
