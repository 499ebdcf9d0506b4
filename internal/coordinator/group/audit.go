package group

import (
	"hash/fnv"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The log lines that name who has changed a group from outside.

// maxCommitters bounds the memory of committers. Beyond it, each is logged once more.
const maxCommitters = 1 << 16

// committers remembers the connections that have committed offsets without being members. A tool's
// reset and the commit of a consumer that assigns partitions itself are the same request, and
// such a consumer must not fill the log.
type committers struct {
	mu   sync.Mutex
	seen map[committer]struct{}
}

type committer struct{ connection, groupHash uint64 }

// hashOfName stands for a name in these tables, which outlive the groups. A group id can have 32 KiB.
func hashOfName(name string) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // it never fails
	return hash.Sum64()
}

// isFirst reports whether a connection commits for a group for the first time.
func (c *committers) isFirst(connection uint64, group string) bool {
	key := committer{connection, hashOfName(group)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, seen := c.seen[key]; seen {
		return false
	}
	if c.seen == nil || len(c.seen) >= maxCommitters {
		c.seen = map[committer]struct{}{}
	}
	c.seen[key] = struct{}{}
	return true
}

// The lines about such commits in an hour, for one group and principal, and for all.
const maxCommitLinesPerGroup, maxCommitLines = 10, 1000

// commitLines bounds the lines of clients that connect anew for each commit, or keep going backwards.
type commitLines struct {
	mu      sync.Mutex
	since   time.Duration
	total   int
	byGroup map[uint64]int
}

// take reports whether a line may be logged, and whether it reaches a bound.
func (c *commitLines) take(now time.Duration, group, principal string) (ok, isLast bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byGroup == nil || now-c.since >= time.Hour {
		c.since = now
		c.total = 0
		c.byGroup = map[uint64]int{}
	}
	key := hashOfName(group + "\x00" + principal)
	if c.total == maxCommitLines || c.byGroup[key] == maxCommitLinesPerGroup {
		return false, false
	}
	c.total++
	c.byGroup[key]++
	return true, c.total == maxCommitLines || c.byGroup[key] == maxCommitLinesPerGroup
}

// rewinds reports whether a commit moves an offset backwards.
func (s *shard) rewinds(r *commitRequest) bool {
	committed := s.offsets.committed[r.groupID]
	for _, t := range r.topics {
		ofTopic := committed.of(t.name)
		for _, p := range t.partitions {
			if old, ok := ofTopic.get(p.PartitionIndex); ok && p.CommittedOffset < old.offset {
				return true
			}
		}
	}
	return false
}

// auditCommit wraps the completion of a commit, which has not been applied yet.
func (s *Service) auditCommit(ctx *rpc.Context, sh *shard, r *commitRequest, done func(error)) func(error) {
	isMember := r.generation >= 0 || r.memberID != ""
	if isMember || ctx.Conn == nil { // a mirror has no connection
		return done
	}
	rewinds := sh.rewinds(r)
	return func(err error) {
		if err == nil {
			s.logCommit(ctx, r, rewinds)
		}
		done(err)
	}
}

func (s *Service) logCommit(ctx *rpc.Context, r *commitRequest, rewinds bool) {
	isFirst := s.committers.isFirst(ctx.ConnID, r.groupID)
	lines := &s.forwardLines
	if rewinds {
		lines = &s.rewindLines // ordinary commits must not crowd a reset out
	} else if !isFirst {
		return
	}
	ok, isLast := lines.take(s.env.Monotonic(), r.groupID, ctx.Client().Principal)
	if !ok {
		return
	}
	var topics []string
	for _, t := range r.topics {
		topics = append(topics, t.name)
	}
	logger := s.env.Logger()
	if isLast {
		logger = logger.With("furtherLines", "omitted for up to an hour")
	}
	logger.Info("Set a group's offsets for a client that is no member", "group", r.groupID,
		"topics", logattr.List(topics), "backwards", rewinds, "principal", ctx.Principal)
}

func (s *Service) auditGroupDeletion(ctx *rpc.Context, group string, err error) {
	if err == nil {
		s.env.Logger().Info("Deleted group", "group", group, "principal", ctx.Principal)
	}
}

func (s *Service) auditOffsetDeletion(ctx *rpc.Context, group string, results []protocol.OffsetDeleteResponseTopic) {
	var topics []string
	for _, t := range results {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.None {
				topics = append(topics, t.Name)
				break
			}
		}
	}
	s.logOffsetDeletion(ctx, group, topics)
}

func (s *Service) auditShareOffsetDeletion(ctx *rpc.Context, group string, results []protocol.DeleteShareGroupOffsetsResponseTopic) {
	var topics []string
	for _, t := range results {
		if t.ErrorCode == kerr.None {
			topics = append(topics, t.TopicName)
		}
	}
	s.logOffsetDeletion(ctx, group, topics)
}

func (s *Service) logOffsetDeletion(ctx *rpc.Context, group string, topics []string) {
	if len(topics) > 0 {
		s.env.Logger().Info("Deleted a group's offsets", "group", group, "topics", logattr.List(topics), "principal", ctx.Principal)
	}
}

func (s *Service) auditShareReset(ctx *rpc.Context, group string, results []protocol.AlterShareGroupOffsetsResponseTopic) {
	var topics []string
	for _, t := range results {
		topics = append(topics, t.TopicName)
	}
	if len(topics) > 0 && ctx.Conn != nil {
		s.env.Logger().Info("Set a share group's start offsets", "group", group, "topics", logattr.List(topics), "principal", ctx.Principal)
	}
}
