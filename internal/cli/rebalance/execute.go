package rebalance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

const (
	// fullPlans is how many plans a run carries out in full. Later ones only meet the request and even
	// out leaders, since under uneven load the sizes may drift as fast as they are evened out.
	fullPlans = 3
	// maxPlans ends a run that is disturbed again and again.
	maxPlans = 20
	// brokerCopies and batchDuration keep a batch small. The writes to all moving partitions count
	// against the throttle, and a cancelled batch is copied again.
	brokerCopies  = 32
	batchDuration = time.Minute
)

// execute is --execute.
func (r *run) execute(ctx context.Context, found storedJournal) error {
	var s *survey
	var plan *balance.Result
	switch {
	case !found.unfinished():
		var err error
		if s, plan, err = r.propose(ctx, true); err != nil {
			return err
		}
		if len(plan.Moves)+len(r.Remove) == 0 && !found.exists {
			return r.checkComplete(s)
		}
		for _, b := range s.Brokers {
			if b.Health != balance.Healthy {
				r.absent[b.ID] = true
			}
		}
	case found.Request.String() != r.request.String():
		return fmt.Errorf("another rebalance is running, or was killed; resume it with `%s`, "+
			"or end it with `ottla rebalance --cancel`", found.resumeCommand())
	default:
		r.say("Resuming the rebalance that was under way.")
		for _, id := range found.Absent {
			r.absent[id] = true
		}
	}
	// An interrupt within the claim would leave a journal without an owner.
	if err := r.claim(context.WithoutCancel(ctx), found); err != nil {
		return err
	}
	r.journal.Request, r.journal.Flags, r.journal.Absent = &r.request, r.givenFlags, slices.Sorted(maps.Keys(r.absent))
	err := r.save(ctx)
	if err == nil {
		err = r.cordon(ctx)
	}
	if err == nil && len(r.journal.Batch) > 0 {
		err = r.resumeBatch(ctx)
	}
	if err == nil {
		s, plan, err = r.converge(ctx, s, plan)
	}
	if err != nil {
		return r.abort(ctx, err)
	}
	r.journal.Settings = slices.DeleteFunc(r.journal.Settings, func(s savedSetting) bool {
		return s.Key == cordonKey && slices.Contains(r.Remove, s.Broker)
	})
	if err := r.cleanUp(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("the moves are done, but the throttles are not restored: %w; run `ottla rebalance --cancel`", err)
	}
	return r.printResult(s, plan)
}

// converge carries out plans until one is empty, and returns that. Planning again picks up what
// changed meanwhile: new topics, new leaders, and brokers that went down or came back.
func (r *run) converge(ctx context.Context, s *survey, plan *balance.Result) (*survey, *balance.Result, error) {
	goals, completed := balance.AllGoals, 0
	for range maxPlans {
		if plan == nil {
			var err error
			if s, plan, err = r.planAgain(ctx, goals); err != nil {
				return nil, nil, err
			}
			// Elections that fail again and again are the controller's verdict on a sick broker.
			onlyElections := len(plan.Moves) > 0 && plan.Moves[0].Reason == balance.ReasonElection
			if len(plan.Moves) == 0 || onlyElections && completed > fullPlans {
				return s, plan, nil
			}
			r.printMoves(s, plan)
		}
		whole, err := r.carryOut(ctx, s, plan.Moves)
		if err != nil {
			return nil, nil, err
		}
		if plan = nil; whole {
			// Deleted replicas take space for another minute, which would look like a full disk.
			goals &^= balance.GoalSpace
			if completed++; completed >= fullPlans {
				goals = balance.GoalRacks | balance.GoalLeaders
			}
		}
	}
	return nil, nil, fmt.Errorf("the cluster still needs moves after %d plans; see whether brokers restart or topics "+
		"are being created", maxPlans)
}

// planAgain waits, up to --stall-timeout, for what would make the plan a detour or leave it incomplete.
func (r *run) planAgain(ctx context.Context, goals balance.Goals) (*survey, *balance.Result, error) {
	if err := r.save(ctx); err != nil { // so that the survey shows all that the run has done
		return nil, nil, err
	}
	deadline, told := time.Now().Add(r.stallTimeout), ""
	for pause := minPoll; ; pause = min(2*pause, 2*maxPoll) {
		s, err := r.survey(ctx)
		if err != nil {
			return nil, nil, err
		}
		plan := r.plan(s, goals)
		down := r.awaited(s)
		obstacle, fatal := r.obstacle(s, plan, down)
		if obstacle == "" || time.Now().After(deadline) {
			r.giveUpOn(down)
			if fatal == nil {
				fatal = r.checkTopicRights(s, plan.Moves)
			}
			if fatal == nil {
				fatal = r.checkMinISR(ctx, plan.Moves, true /* toExecute */)
			}
			if fatal == nil {
				fatal = r.checkTiering(ctx, plan.Moves)
			}
			if fatal == nil && r.meter.plans == 0 {
				r.printLoads(s, plan.Before, plan.After)
				fatal = r.writeJSON(s, plan.Moves)
			}
			return s, plan, fatal
		}
		if obstacle != told && pause >= maxPoll/2 {
			told = obstacle
			r.warn("Waiting up to %v for %s.", time.Until(deadline).Round(time.Second), obstacle)
		}
		if err := admin.Sleep(ctx, pause); err != nil {
			return nil, nil, err
		}
		if err := r.retry(ctx, func() error { return r.checkOwner(ctx) }); err != nil {
			return nil, nil, err
		}
	}
}

// obstacle names what to wait for, if anything, and returns the error if waiting should not help.
func (r *run) obstacle(s *survey, plan *balance.Result, down []int32) (what string, fatal error) {
	occupied := slices.DeleteFunc(slices.Clone(r.Remove), func(id int32) bool { return s.replicas[id] == s.skipped[id] })
	switch {
	case len(plan.Moves) > 0: // what can move goes first
	case len(plan.Blocked) > 0:
		what, fatal = "a way to go on, since "+plan.Blocked[0].Cause.String(), r.blockedError(s, plan.Blocked)
	case len(occupied) > 0:
		what = "other reassignments to leave " + brokerNames(occupied)
		fatal = fmt.Errorf("another reassignment has yet to take replicas off %s; repeat the command when it has ended",
			brokerNames(occupied))
	case len(r.laggards(s)) > 0:
		what = brokerNames(r.laggards(s)) + " to catch up"
	}
	if len(down) > 0 {
		what = brokerNames(down) + " to come back"
	}
	return what, fatal
}

// carryOut runs the moves in batches. whole is false if the cluster has changed under the plan.
func (r *run) carryOut(ctx context.Context, s *survey, moves []balance.Move) (whole bool, err error) {
	r.meter.begin(moves)
	for waitingSince := time.Now(); len(moves) > 0; {
		brokers, same, err := r.brokersNow(ctx, s)
		if err != nil || !same {
			return false, err
		}
		limits := balance.Limits{Moves: r.batchSize, BrokerCopies: brokerCopies, MaxFill: r.planner.MaxFill}
		if r.throttle != noThrottle {
			limits.BrokerBytes = min(r.throttle, 1<<50) * int64(batchDuration/time.Second)
		}
		batch, rest := balance.NextBatch(brokers, moves, limits)
		if len(batch) == 0 {
			if time.Since(waitingSince) > r.stallTimeout {
				return false, fmt.Errorf("too little disk space is left to move %s (%s); free some, and repeat the command",
					partition{rest[0].Topic, rest[0].Partition}, plural.Bytes(rest[0].Size))
			}
			r.meter.show(r, "waiting for disk space", 0)
			if err := admin.Sleep(ctx, min(maxPoll, r.stallTimeout)); err != nil {
				return false, err
			}
			continue
		}
		taken, err := r.runBatch(ctx, s, batch)
		if err != nil {
			return false, err
		}
		moves, waitingSince = append(batch[taken:], rest...), time.Now()
	}
	return true, nil
}

// brokersNow returns the survey's brokers with their present free space. same is false if a broker
// that stays has come or gone, or if its directories have changed.
func (r *run) brokersNow(ctx context.Context, s *survey) (brokers []balance.Broker, same bool, err error) {
	var d *disks
	err = r.retry(ctx, func() (err error) {
		if err = errors.Join(r.checkOwner(ctx), r.refreshNodes(ctx)); err == nil {
			d, err = r.describeDisks(ctx, r.liveBrokers(), []partition{})
		}
		return err
	})
	if err != nil || slices.ContainsFunc(r.liveBrokers(), func(id int32) bool { return s.broker(id) == nil }) {
		return nil, false, err
	}
	brokers = slices.Clone(s.Brokers)
	for i := range brokers {
		b := &brokers[i]
		now := d.dirs[b.ID]
		if b.Drain {
			continue
		}
		if !slices.EqualFunc(b.Dirs, now, func(a, b balance.Dir) bool {
			return a.Path == b.Path && a.Cordoned == b.Cordoned && a.Offline == b.Offline
		}) {
			return nil, false, nil
		}
		for j := range now {
			now[j].Volume = b.Dirs[j].Volume
		}
		b.Dirs = now
	}
	return brokers, true, nil
}

// abort ends a run that failed or was interrupted, and leaves the cluster as --cancel would.
func (r *run) abort(ctx context.Context, cause error) error {
	r.bar.Clear()
	if errors.Is(cause, errTakenOver) {
		return errTakenOver
	}
	if ctx.Err() != nil {
		cause = errors.New("the rebalance was interrupted")
		r.warn("Cancelling the running moves. A second interrupt leaves them running.")
	}
	if err := r.cleanUp(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("%w\nMoves and throttles may remain (%w). Repeat the command to resume, or use --cancel", cause, err)
	}
	return fmt.Errorf("%w\n%s. Repeat the command to go on", cause, r.leftovers())
}

// leftovers says what cleanUp has left of the run.
func (r *run) leftovers() string {
	text := "The finished moves stay"
	if len(r.unstopped) > 0 {
		text += fmt.Sprintf(", %s could not be cancelled", plural.Count(len(r.unstopped), "move"))
	}
	if down := r.unrestoredBrokers(); len(down) > 0 {
		return fmt.Sprintf("%s, and the run's settings remain on %s", text, brokerNames(down))
	}
	return text + ", and the throttles are as before"
}

// unrestoredBrokers returns the brokers that still have a throttle or a cordon of the run.
func (r *run) unrestoredBrokers() (ids []int32) {
	for _, s := range r.journal.Settings {
		ids = append(ids, s.Broker)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// cancel is --cancel.
func (r *run) cancel(ctx context.Context, found storedJournal) error {
	if !found.exists {
		r.say("No rebalance is under way.")
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	if err := r.claim(ctx, found); err != nil {
		return err
	}
	if err := r.cleanUp(ctx); err != nil {
		return err
	}
	if len(r.journal.Settings) > 0 {
		return errors.New("the rebalance is cancelled, but not all throttles are restored")
	}
	r.say("The rebalance is cancelled. %s.", r.leftovers())
	return nil
}

// cleanUp cancels the running batch, restores the settings and gives up the journal.
func (r *run) cleanUp(ctx context.Context) error {
	if err := r.save(ctx); err != nil {
		return err
	}
	if err := r.cancelFlights(ctx, r.journal.Batch); err != nil {
		return err
	}
	r.journal.Batch = nil
	if err := r.restoreLists(ctx); err != nil {
		return err
	}
	liftsCordon := slices.ContainsFunc(r.journal.Settings, func(s savedSetting) bool { return s.Key == cordonKey && r.up(s.Broker) })
	if err := r.restoreBrokers(ctx); err != nil {
		return err
	}
	if err := r.restoreOrders(ctx, liftsCordon); err != nil {
		return err
	}
	if down := r.unrestoredBrokers(); len(down) > 0 {
		r.warn("The settings of %s cannot be restored while down. Run `ottla rebalance --cancel` after the restart.",
			brokerNames(down))
	}
	return r.release(ctx)
}

func (r *run) printResult(s *survey, last *balance.Result) error {
	if r.meter.changed > 0 {
		r.say("")
		r.printLoads(s, last.Before, last.Before)
		r.printNotes(s, last)
		r.say("Done: changed %s and copied %s.", plural.Count(r.meter.changed, "partition"), plural.Bytes(r.meter.copied))
	} else if s.moving+s.lagging == 0 && len(r.Remove) == 0 {
		r.say("Done.")
	}
	if len(last.Moves) > 0 {
		r.warn("The preferred leader of %s could not be elected; see `ottla explain problems`.",
			plural.Count(len(last.Moves), "partition"))
	}
	for _, id := range r.Remove {
		switch b := s.broker(id); {
		case b == nil:
			r.say("Broker %d holds no replicas.", id)
		case s.skipped[id] > 0:
			r.say("Broker %d still holds %s without a leader. Keep its disks until those are recovered or deleted.",
				id, plural.Count(s.skipped[id], "partition"))
		case cordoned(b):
			r.say("Broker %d holds no replicas, and stays cordoned. Shut it down, then: ottla cluster unregister --id %d",
				id, id)
		default:
			r.say("Broker %d holds no replicas. Once it is shut down: ottla cluster unregister --id %d", id, id)
		}
	}
	if len(r.Remove) > 0 {
		r.say("An operator such as Strimzi lifts a cordon at its next pass, and a balancer that is on then moves replicas back. " +
			"There, declare ottla.balancer.enable=false and create no topics until the broker is gone.")
		r.say("If a node is also a controller, remove its voter before you shut it down.")
	}
	return r.checkComplete(s)
}
