package power

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// ledger is what the clients were told. Each record has a key of its own.
type ledger struct {
	keys atomic.Int64

	mu           sync.Mutex
	acknowledged map[string]place // or committed, if it is in a transaction
	aborted      map[string]bool
	undecided    [][]string // the transactions whose commit got no response
	commits      []commit
	accepted     map[string]bool // by the share group
	redelivered  []string        // although they were accepted
}

type place struct {
	topic     string
	partition int32
	offset    int64
}

func placeOf(r *kgo.Record) place { return place{r.Topic, r.Partition, r.Offset} }

type commit struct {
	group     string
	partition int32
	offset    int64
}

func newLedger() *ledger {
	return &ledger{acknowledged: map[string]place{}, aborted: map[string]bool{}, accepted: map[string]bool{}}
}

func (l *ledger) newKey() []byte { return strconv.AppendInt(nil, l.keys.Add(1), 10) }

func (l *ledger) noteAcknowledged(results kgo.ProduceResults) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range results {
		if r.Err == nil {
			l.acknowledged[string(r.Record.Key)] = placeOf(r.Record)
		}
	}
}

func (l *ledger) noteAborted(results kgo.ProduceResults) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range results {
		l.aborted[string(r.Record.Key)] = true
	}
}

func (l *ledger) noteUndecided(results kgo.ProduceResults) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var keys []string
	for _, r := range results {
		keys = append(keys, string(r.Record.Key))
	}
	l.undecided = append(l.undecided, keys)
}

func (l *ledger) noteCommit(c commit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commits = append(l.commits, c)
}

func (l *ledger) noteDelivered(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		if l.accepted[string(r.Key)] {
			l.redelivered = append(l.redelivered, fmt.Sprint(placeOf(r)))
		}
	}
}

func (l *ledger) noteAccepted(records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.accepted[string(r.Key)] = true
	}
}

func (l *ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("%d acknowledged and %d aborted records, %d transactions with an unknown outcome, %d offset commits, %d share acknowledgements",
		len(l.acknowledged), len(l.aborted), len(l.undecided), len(l.commits), len(l.accepted))
}

// audit compares a cluster with the ledger. Each check reads only what has been added since the one before.
type audit struct {
	cluster *beside.Cluster
	ledger  *ledger

	next           map[string]map[int32]int64
	shown          map[string]place
	doubled        []string
	checkedCommits int
}

func newAudit(c *beside.Cluster, l *ledger) *audit {
	a := &audit{cluster: c, ledger: l, next: map[string]map[int32]int64{}, shown: map[string]place{}}
	for _, t := range topics {
		a.next[t.Name] = map[int32]int64{}
	}
	return a
}

func (a *audit) check(ctx context.Context) error {
	l := a.ledger
	l.mu.Lock()
	acknowledged, commits := maps.Clone(l.acknowledged), l.commits[a.checkedCommits:]
	l.mu.Unlock()
	a.checkedCommits += len(commits)
	lostCommits, errCommits := a.missing(ctx, commits)
	if err := errors.Join(errCommits, a.read(ctx)); err != nil {
		return err
	}
	var lost, aborted []string
	for key, p := range acknowledged {
		if a.shown[key] != p {
			lost = append(lost, fmt.Sprint(p))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.aborted {
		if p, isShown := a.shown[key]; isShown {
			aborted = append(aborted, fmt.Sprint(p))
		}
	}
	return errors.Join(
		complain("acknowledged records are lost", lost), complain("aborted records show", aborted),
		complain("records show twice", a.doubled), complain("offset commits are lost", lostCommits),
		complain("accepted records were delivered again", l.redelivered))
}

// checkUndecided needs a load that has stopped, and a check since then.
func (a *audit) checkUndecided() error {
	isShown := func(key string) bool { return a.shown[key] != place{} }
	var torn []string
	for _, keys := range a.ledger.undecided {
		if slices.ContainsFunc(keys, func(key string) bool { return isShown(key) != isShown(keys[0]) }) {
			torn = append(torn, fmt.Sprint(keys))
		}
	}
	return complain("transactions show in part", torn)
}

func complain(what string, cases []string) error {
	if len(cases) == 0 {
		return nil
	}
	slices.Sort(cases)
	return fmt.Errorf("%d %s, such as %v", len(cases), what, cases[:min(len(cases), 10)])
}

// missing returns the commits that the coordinators lack.
func (a *audit) missing(ctx context.Context, commits []commit) (lost []string, err error) {
	client, err := a.cluster.Client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	groups := map[string]kadm.OffsetResponses{}
	for _, c := range commits {
		if _, isFetched := groups[c.group]; !isFetched {
			err := beside.Retry(ctx, 100*time.Millisecond, func() (err error) {
				groups[c.group], err = kadm.NewClient(client).FetchOffsets(ctx, c.group)
				if errors.Is(err, kerr.GroupIDNotFound) {
					return nil
				}
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("fetch the offsets of %s: %w", c.group, err)
			}
		}
		if stored, _ := groups[c.group].Lookup(wide.Name, c.partition); stored.At != c.offset {
			lost = append(lost, fmt.Sprint(c))
		}
	}
	return lost, nil
}

// read consumes with read_committed, at least up to the present high watermarks.
func (a *audit) read(ctx context.Context) error {
	client, err := a.cluster.Client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	var ends kadm.ListedOffsets
	err = beside.Retry(ctx, 100*time.Millisecond, func() (err error) {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, slices.Collect(maps.Keys(a.next))...)
		return errors.Join(err, ends.Error())
	})
	if err != nil {
		return fmt.Errorf("list the end offsets: %w", err)
	}
	starts := map[string]map[int32]kgo.Offset{}
	for _, t := range topics {
		starts[t.Name] = map[int32]kgo.Offset{}
		for p := range int32(t.Partitions) {
			starts[t.Name][p] = kgo.NewOffset().At(a.next[t.Name][p])
		}
	}
	client.AddConsumePartitions(starts)
	for unread := a.unread(ends); len(unread) > 0; unread = a.unread(ends) {
		if ctx.Err() != nil {
			return complain("partitions cannot be read to their end", unread)
		}
		client.PollFetches(ctx).EachRecord(a.note)
	}
	return nil
}

func (a *audit) unread(ends kadm.ListedOffsets) (partitions []string) {
	ends.Each(func(end kadm.ListedOffset) {
		if next := a.next[end.Topic][end.Partition]; next < end.Offset {
			partitions = append(partitions, fmt.Sprintf("%s-%d at %d of %d", end.Topic, end.Partition, next, end.Offset))
		}
	})
	return partitions
}

func (a *audit) note(r *kgo.Record) {
	a.next[r.Topic][r.Partition] = r.Offset + 1
	if r.Attrs.IsControl() {
		return
	}
	if _, isShown := a.shown[string(r.Key)]; isShown {
		a.doubled = append(a.doubled, fmt.Sprint(placeOf(r)))
	}
	a.shown[string(r.Key)] = placeOf(r)
}
