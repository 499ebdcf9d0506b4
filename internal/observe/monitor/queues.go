package monitor

import (
	"context"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// expiredFor is how long the jobs that a leader has skipped stay in the metric, and so how long their alert lasts.
const expiredFor = time.Hour

// queuesInUse returns the share groups by id, and as summaries that compete with the other groups for the lag metrics. A
// share group never expires, so it leaves out those that another group's expiry would have silenced.
func (c *collector) queuesInUse(ctx context.Context) (byID map[string]group.Queue, summaries []group.Summary) {
	queues, _ := inspect.Await(ctx, func(done func([]group.Queue)) { c.n.Groups().Queues("", done) }) // this scrape then lacks them
	byID = map[string]group.Queue{}
	for _, q := range queues {
		if !q.IsAbandoned && len(q.Partitions) > 0 {
			byID[q.ID] = q
			summaries = append(summaries, group.Summary{
				ID: q.ID, Offsets: len(q.Partitions), HasMembers: len(q.Workers) > 0, LastCommitMs: c.n.Env().Now().Add(-q.ChangedAgo).UnixMilli(),
			})
		}
	}
	return byID, summaries
}

// queues reports what the share groups of this coordinator have beside their depth.
func (c *collector) queues(e *exposition, readings []inspect.QueueReading) {
	labels := []string{"consumergroup", "topic", "partition"}
	oldest := e.family(gauge, "ottla_share_oldest_job_seconds", "Age of a share group's oldest unfinished record, by its timestamp, or 0.", labels...)
	held := e.family(gauge, "ottla_share_longest_hold_seconds", "The longest time for which a member has held one of its records, or 0.", labels...)
	waiting := e.family(gauge, "ottla_share_waiting_letters", "Dead letters that are not written yet.", labels...)
	expired := e.family(gauge, "ottla_share_expired_jobs", "Offsets that were deleted before a share group had finished them, until an hour after it has moved on.", labels...)
	for _, r := range readings {
		values := []string{r.Group, r.Topic, strconv.Itoa(int(r.Partition))}
		waiting(float64(r.WaitingLetters), values...)
		if age, isKnown := r.OldestJob(c.n.Env().Now()); isKnown {
			oldest(age.Seconds(), values...)
		}
		if r.Status == nil {
			continue
		}
		var longest time.Duration
		for _, h := range r.Status.Holds {
			longest = max(longest, h.Longest)
		}
		held(longest.Seconds(), values...)
		if r.Status.ExpiredAgo < expiredFor {
			r.Expired += r.Status.Expired
		}
		if r.Lag >= 0 {
			expired(float64(r.Expired), values...)
		}
	}
}

// queueCounts reports the share-partitions that this broker leads, or has led within a day.
func (c *collector) queueCounts(e *exposition) {
	labels := []string{"consumergroup", "topic", "partition"}
	retries := e.family(counter, "ottla_share_retries_total", "Records that were returned to a share group for another attempt.", labels...)
	dropped := e.family(counter, "ottla_share_dropped_jobs_total", "Records that a share group has given up, each with a dead letter.", labels...)
	room := c.n.Config().Int("ottla.metrics.max.group.offsets")
	for _, counts := range c.n.Broker().Coordinators().SharePartitions().Counts() {
		topic := c.n.Image().Topics.ByID(counts.Key.Topic)
		if room == 0 || topic == nil || len(counts.Key.Group) > maxGroupLabel {
			continue
		}
		room--
		values := []string{counts.Key.Group, topic.Name, strconv.Itoa(int(counts.Key.Partition))}
		retries(float64(counts.Retries), values...)
		dropped(float64(counts.Letters), values...)
	}
}
