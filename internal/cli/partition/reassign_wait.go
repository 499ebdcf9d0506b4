package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/storage"
)

const maxPollInterval = time.Second

// waitAndVerify is --wait: it fails unless the replicas end up where the plan wants them.
func (t *reassignment) waitAndVerify(ctx context.Context, p *plan) error {
	reached, err := t.wait(ctx, p)
	if ctx.Err() != nil {
		return plainError{"Stopped waiting. The reassignment continues; --verify --wait resumes the wait and removes throttles."}
	}
	if err == nil {
		err = t.verify(ctx, p)
	}
	if err == nil && !reached {
		return errors.New("nothing is moving, but the replicas are not where the plan puts them")
	}
	return err
}

// wait polls until nothing in the plan moves. Brokers learn the result later than the controller,
// so a difference from the plan counts only when it has lasted for --timeout.
func (t *reassignment) wait(ctx context.Context, p *plan) (reached bool, err error) {
	graceMs, err := command.Int64(t.cmd, "timeout")
	if err != nil {
		return false, err
	}
	bar, total, lastMoving := progress.New(t.Err), int64(0), time.Now()
	defer bar.Clear()
	checkTiering := true // once, since --execute has refused such a move unless another tool began it
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, maxPollInterval) {
		s, err := t.pollPlan(ctx, p)
		switch idle := time.Since(lastMoving); {
		case kerr.IsRetriable(err) && idle < t.Timeout: // a controller failover
		case err != nil || s.reached:
			return s.reached, err
		case len(s.moving) > 0:
			if checkTiering {
				if err := t.checkRunningTiering(ctx, s); err != nil {
					return false, err
				}
				checkTiering = false
			}
			if bar != nil {
				left := t.bytesLeft(ctx, p, s)
				total = max(total, left)
				bar.Set(fmt.Sprintf("%d/%d partitions", len(p.replicas)-len(s.moving), len(p.replicas)), total-left, total)
			}
			lastMoving = time.Now()
		case idle.Milliseconds() >= graceMs:
			return false, nil
		}
		if err := admin.Sleep(ctx, pause); err != nil {
			return false, err
		}
	}
}

// planState is how far a plan has come.
type planState struct {
	moving  map[storage.TopicPartition]admin.Reassignment // the zero value for a move between directories
	reached bool
}

func (t *reassignment) pollPlan(ctx context.Context, p *plan) (planState, error) {
	s := planState{moving: map[storage.TopicPartition]admin.Reassignment{}}
	current, err := t.Reassignments(ctx)
	if err != nil {
		return s, err
	}
	dirs, err := t.moveStates(ctx, p)
	if err != nil {
		return s, err
	}
	for _, d := range dirs {
		if d.future != "" {
			s.moving[d.TopicPartition] = admin.Reassignment{}
		}
	}
	for _, tp := range p.partitions {
		if m, ok := current[tp]; ok {
			s.moving[tp] = m
		}
	}
	if len(s.moving) > 0 || slices.ContainsFunc(dirs, func(d moveState) bool { return d.current != d.target }) {
		return s, nil
	}
	now, err := t.assignmentOf(ctx, p.topics())
	s.reached = err == nil && !slices.ContainsFunc(p.partitions, func(tp storage.TopicPartition) bool { return !slices.Equal(now[tp], p.replicas[tp]) })
	return s, nil // verify names a topic that is gone
}

// bytesLeft estimates how much the new and future replicas still have to copy.
func (t *reassignment) bytesLeft(ctx context.Context, p *plan, s planState) (left int64) {
	var brokers []int32
	for tp, m := range s.moving {
		brokers = append(append(brokers, m.Replicas...), p.replicas[tp]...)
	}
	slices.Sort(brokers)
	current, future := t.replicaSizes(ctx, slices.Compact(brokers))
	for tp, m := range s.moving {
		var full int64
		for _, id := range m.Replicas {
			full = max(full, current[replicaOf{tp, id}])
		}
		for _, id := range m.AddingReplicas {
			left += full - current[replicaOf{tp, id}]
		}
	}
	for r, size := range future {
		if p.dirs[r] != "" {
			left += max(0, current[r]-size)
		}
	}
	return left
}

// replicaSizes leaves out the brokers that do not respond.
func (t *reassignment) replicaSizes(ctx context.Context, brokers []int32) (current, future map[replicaOf]int64) {
	current, future = map[replicaOf]int64{}, map[replicaOf]int64{}
	ctx, cancel := t.Within(ctx, t.ShortWait()) // an unreachable broker must not stall the progress bar
	defer cancel()
	for id, dirs := range t.LogDirs(ctx, brokers) {
		for _, d := range dirs.Value {
			for _, dt := range d.Topics {
				for _, dp := range dt.Partitions {
					sizes := current
					if dp.IsFuture {
						sizes = future
					}
					sizes[replicaOf{storage.TopicPartition{Topic: dt.Topic, Partition: dp.Partition}, id}] = dp.Size
				}
			}
		}
	}
	return current, future
}
