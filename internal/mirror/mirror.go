package mirror

import (
	"errors"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// minRetry is the first pause before failed partitions are tried again. It doubles up to pollInterval.
const minRetry = 100 * time.Millisecond

// topic is a local topic with its entry in the ledger.
type topic struct {
	mirrorledger.Topic
	name  string
	text  string // the entry as it is stored
	local *image.Topic
}

// mirror is this broker's part in one mirror.
type mirror struct {
	s      *Service
	name   string
	logger *slog.Logger

	text         string // the definition as it is stored
	def          mirrorledger.Definition
	selectsTopic func(name string) bool
	groupPattern *regexp.Regexp
	unreadable   error             // why the definition cannot be used
	topics       map[string]*topic // changed in place, so a procedure that waits needs a copy

	link      *link // nil until it is open
	isOpening bool
	metadata  *source.Metadata // the latest

	partitions []*partition // those that this broker leads, sorted
	fetchers   map[fetcherKey]*fetcher
	notBefore  time.Duration // the monotonic time at which the throttle allows the next fetch

	audits        int          // those that have started
	waitingAudits []*partition // in the order in which they start

	refreshTimer env.Timer
	refreshDue   time.Duration
	isRefreshing bool
	retryDelay   time.Duration

	following, droppingACLs activity
	groups                  *groupCopier
	isRewinding             bool
	// problems holds the lasting failures that concern no single partition, by activity.
	problems map[string]*problem
	// written holds, for promoted topics, how many more records the source has.
	written map[string]int64
	closed  bool
}

// activity is a periodic procedure.
type activity struct {
	isRunning bool
	next      time.Duration
}

// begin reports whether the activity is due, and marks it as running if so.
func (a *activity) begin(now time.Duration) bool {
	if a.isRunning || now < a.next {
		return false
	}
	a.isRunning = true
	a.next = now + pollInterval
	return true
}

type problem struct {
	text  string
	since time.Duration
}

func newMirror(s *Service, name string) *mirror {
	return &mirror{
		s: s, name: name, logger: s.logger.With("mirror", name), retryDelay: minRetry,
		fetchers: map[fetcherKey]*fetcher{}, problems: map[string]*problem{},
		groups: newGroupCopier(s.Env.Monotonic()), topics: map[string]*topic{},
	}
}

// setProblem notes the outcome of an activity.
func (m *mirror) setProblem(activity string, err error) {
	switch p := m.problems[activity]; {
	case err == nil:
		delete(m.problems, activity)
	case p == nil:
		m.problems[activity] = &problem{err.Error(), m.s.Env.Monotonic()}
	default:
		p.text = err.Error()
	}
}

// setTopic takes a topic's stored state, or nil if the mirror no longer has the topic, and starts or stops what that
// requires.
func (m *mirror) setTopic(name string, t *topic) {
	from, _ := slices.BinarySearchFunc(m.partitions, name, func(p *partition, name string) int { return strings.Compare(p.name.Topic, name) })
	to, known := from, map[int32]*partition{}
	for ; to < len(m.partitions) && m.partitions[to].name.Topic == name; to++ {
		known[m.partitions[to].name.Index] = m.partitions[to]
	}
	var led []*partition
	if t == nil {
		delete(m.topics, name)
	} else {
		m.topics[name] = t
		led = m.ledPartitions(t, known)
	}
	for _, p := range m.partitions[from:to] {
		if known[p.name.Index] == p {
			p.isRemoved = true
			p.detach()
		}
	}
	m.partitions = slices.Replace(m.partitions, from, to, led...)
	if slices.ContainsFunc(led, (*partition).isWaiting) {
		m.refreshIn(0)
	}
}

// ledPartitions returns the partitions of a topic that this broker leads. It takes those that go on out of known.
func (m *mirror) ledPartitions(t *topic, known map[int32]*partition) (led []*partition) {
	for i, state := range t.local.Partitions {
		if state == nil || state.Leader != m.s.Config.NodeID {
			continue
		}
		index := int32(i)
		replica, err := m.s.Replicas.PartitionByID(t.ID, index)
		if err != nil {
			continue
		}
		p := known[index]
		if p == nil || p.replica != replica || p.leaderEpoch != state.LeaderEpoch {
			p = newPartition(m, source.Partition{Topic: t.name, Index: index}, replica, state.LeaderEpoch)
		} else {
			delete(known, index)
		}
		p.setTopic(t)
		led = append(led, p)
	}
	return led
}

func (m *mirror) applyDefinition(text string) {
	old := m.def
	m.text = text
	m.def, m.unreadable = mirrorledger.ParseDefinition(text)
	if m.unreadable == nil {
		var topicErr, groupErr error
		m.selectsTopic, topicErr = m.def.TopicFilter()
		m.groupPattern, groupErr = mirrorledger.Pattern(m.def.Groups)
		m.unreadable = errors.Join(topicErr, groupErr)
	}
	if m.def.Paused || !sameLink(old, m.def) {
		m.disconnect()
	}
	if m.def.Throttle != old.Throttle {
		m.notBefore = 0
	}
	clear(m.problems)
	m.setProblem("definition", m.unreadable)
	m.following.next, m.groups.settingsDue = 0, 0
	m.refreshIn(0)
}

func sameLink(a, b mirrorledger.Definition) bool {
	return slices.Equal(a.Source, b.Source) && maps.Equal(a.Client, b.Client) && a.Connections == b.Connections && a.ClusterID == b.ClusterID
}

func (m *mirror) isRunning() bool { return !m.closed && m.unreadable == nil && !m.def.Paused }

// isCopying reports whether the mirror takes the source's records and offsets for a topic.
func (m *mirror) isCopying(name string) bool {
	t := m.topics[name]
	return t != nil && t.Phase == mirrorledger.Copying && m.isRunning()
}

func (m *mirror) disconnect() {
	for _, p := range m.partitions {
		p.detach()
		p.sourceEpoch = -1 // a source that was restored has lower epochs; the comparison decides
	}
	if m.link != nil {
		m.link.close()
	}
	m.link, m.metadata = nil, nil
}

func (m *mirror) close() {
	m.closed = true
	m.disconnect()
}

func (m *mirror) tick() {
	for _, p := range m.partitions {
		p.tick()
	}
	if m.link != nil && m.def.Groups != "" && m.hasCopyingTopics() && m.groups.rounds.begin(m.s.Env.Monotonic()) {
		m.s.tasks.Go(m.copyGroupsPeriodically)
	}
	if m.def.Groups == "" || !m.hasTopicsIn(mirrorledger.Copying) {
		m.groups.copiedAt = m.s.Env.Monotonic()
	}
	if m.def.Failback {
		m.tickRewind()
	}
	m.tickACLs()
	var unfinished error
	if sealed := m.topicsIn(mirrorledger.Sealed); len(sealed) > 0 {
		unfinished = errors.New("topic " + sealed[0].name + " is neither copied nor writable; run ottla mirror promote or failover again, or resume to go on copying")
	}
	m.setProblem("promotion", unfinished)
	if !m.hasCopyingTopics() {
		m.setProblem("groups", nil)
		m.groups.inUse = nil
	}
}

func (m *mirror) hasCopyingTopics() bool { return m.isRunning() && m.hasTopicsIn(mirrorledger.Copying) }

func (m *mirror) hasTopicsIn(phase mirrorledger.Phase) bool {
	for _, t := range m.topics {
		if t.Phase == phase {
			return true
		}
	}
	return false
}

// refreshIn asks the source for its metadata after at most d.
func (m *mirror) refreshIn(d time.Duration) {
	due := m.s.Env.Monotonic() + d
	if m.refreshTimer != nil {
		if m.refreshDue <= due {
			return
		}
		m.refreshTimer.Stop()
	}
	m.refreshDue, m.refreshTimer = due, m.s.queue.After(d, "refresh source", m.refresh)
}

// refresh reads the source's metadata, and gives the waiting partitions to fetchers.
func (m *mirror) refresh() {
	m.refreshTimer = nil
	if !m.isRunning() || m.isRefreshing {
		return
	}
	if m.link == nil {
		m.s.tasks.Go(m.open)
		return
	}
	if !m.s.isLead() {
		m.setProblem("topics", nil)
		m.written = nil
	}
	follows := m.s.isLead() && m.following.begin(m.s.Env.Monotonic())
	var names []string // nil asks for all
	if !follows {
		names = []string{}
		for _, p := range m.partitions {
			if n := len(names); p.wantsRecords() && (n == 0 || names[n-1] != p.name.Topic) {
				names = append(names, p.name.Topic)
			}
		}
	}
	// Only metadata that is asked for after a failure may end it.
	asked, link := slices.DeleteFunc(slices.Clone(m.partitions), func(p *partition) bool { return !p.wantsRecords() }), m.link
	failures := make([]int, len(asked))
	for i, p := range asked {
		failures[i] = p.failures
	}
	m.isRefreshing = true
	link.Metadata(names, func(metadata *source.Metadata, err error) {
		m.isRefreshing = false
		if m.link == link {
			m.noteSourceError(err)
			if err == nil {
				m.metadata = metadata
			}
			for i, p := range asked {
				if p.wantsRecords() && p.failures == failures[i] {
					p.onMetadata(metadata, err)
				}
			}
		}
		if follows && err == nil && m.link == link {
			m.s.tasks.Go(func(tk *task.Task) {
				m.follow(tk, metadata)
				m.following.isRunning = false
			})
		} else if follows {
			m.following.isRunning = false
		}
		m.scheduleRefresh()
	})
}

// noteSourceError records a failure to reach the source, which is none once nothing is copied any more.
func (m *mirror) noteSourceError(err error) {
	if m.def.Closed && !m.hasCopyingTopics() {
		err = nil
	}
	m.setProblem("source", err)
}

func (m *mirror) scheduleRefresh() {
	if !slices.ContainsFunc(m.partitions, func(p *partition) bool { return p.wantsRecords() && (p.failure.cause != "" || p.isWaiting()) }) && m.link != nil {
		m.retryDelay = minRetry
		m.refreshIn(pollInterval)
		return
	}
	m.refreshIn(m.retryDelay)
	m.retryDelay = min(2*m.retryDelay, pollInterval)
}

func (m *mirror) open(tk *task.Task) {
	if m.isOpening {
		return
	}
	m.isOpening = true
	def := m.def
	l, err := m.s.openLink(tk, m.name, def)
	m.isOpening = false
	m.noteSourceError(err)
	switch {
	case err != nil:
		m.refreshIn(pollInterval)
	case !m.isRunning() || !sameLink(def, m.def):
		l.close()
		m.refreshIn(0)
	default:
		m.link = l
		m.refreshIn(0)
	}
}
