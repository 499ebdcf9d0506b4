package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// groupsPerRequest bounds the work of one request, and with it the delay that a request quota imposes for it.
	groupsPerRequest = 500
	// batchesAtOnce and singlesAtOnce bound the requests in flight to one broker. A source before Kafka 3.0
	// needs a request for each group, so 15,000 groups take 60 round trips.
	batchesAtOnce, singlesAtOnce = 2, 256
	// OffsetFetchVersion is the last version of OffsetFetch for a single group. The next one takes several.
	OffsetFetchVersion = 7
)

// Group is a group of the source. One that the source has not listed has only its ID and IsShare.
type Group struct {
	ID      string
	IsShare bool

	coordinator string
	state       string // "" if the source is too old to list it
	hasSettings bool   // its type is one to which group settings apply
}

// Groups lists the groups that match a pattern, sorted. Two brokers may list a group while it moves between them.
func (c *Cluster) Groups(m *Metadata, pattern *regexp.Regexp, done func([]Group, error)) {
	var groups []Group
	addresses := m.Addresses()
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		ask(c, addresses[i], protocol.NewListGroupsRequest(), 5, func(resp *protocol.ListGroupsResponse, err error) {
			if err == nil && resp.ErrorCode != kerr.None {
				err = fmt.Errorf("%s %s does not list its groups: %s", c.terms.broker, addresses[i], kerr.Name(resp.ErrorCode))
			}
			if err == nil {
				for _, g := range resp.Groups {
					if g.GroupId != "" && pattern.MatchString(g.GroupId) {
						groups = append(groups, Group{
							ID: g.GroupId, IsShare: g.ProtocolType == "share", coordinator: addresses[i], state: g.GroupState,
							hasSettings: g.GroupType != "" && !strings.EqualFold(g.GroupType, "classic"),
						})
					}
				}
			}
			next(err)
		})
	}, func(err error) {
		c.FindUnlisted(m, namesIn(pattern), groups, func(idle []Group, findErr error) {
			groups = append(groups, idle...)
			slices.SortFunc(groups, func(a, b Group) int {
				return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.coordinator, b.coordinator))
			})
			done(groups, cmp.Or(err, findErr))
		})
	})
}

// HasMembers reports whether a group's state is that of a group with members.
func HasMembers(state string) bool { return state != "Empty" && state != "Dead" }

// IsListedWithMembers is false for a source that is too old to list the states of groups.
func (g Group) IsListedWithMembers() bool { return g.state != "" && HasMembers(g.state) }

// inBatches calls step for the groups of each coordinator, a batch at a time. A group without a known coordinator
// goes to every broker, because FindCoordinator could make the source create __consumer_offsets.
func inBatches(m *Metadata, groups []Group, step func(addr string, ids []string, next func(error)), done func(error)) {
	byBroker, all := map[string][]string{}, m.Addresses()
	for _, g := range groups {
		for _, addr := range all {
			if g.coordinator == "" || g.coordinator == addr {
				byBroker[addr] = append(byBroker[addr], g.ID)
			}
		}
	}
	addresses := slices.Sorted(maps.Keys(byBroker))
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		batches := slices.Collect(slices.Chunk(byBroker[addresses[i]], groupsPerRequest))
		Each(len(batches), batchesAtOnce, func(j int, next func(error)) { step(addresses[i], batches[j], next) }, next)
	}, done)
}

// Active returns those of the listed groups that have members.
func (c *Cluster) Active(m *Metadata, groups []Group, done func(map[string]bool, error)) {
	active := map[string]bool{}
	var unknown []Group
	for _, g := range groups {
		if g.state == "" {
			unknown = append(unknown, g)
		} else if HasMembers(g.state) {
			active[g.ID] = true
		}
	}
	inBatches(m, unknown, func(addr string, ids []string, next func(error)) {
		ask(c, addr, &protocol.DescribeGroupsRequest{Groups: ids}, 2, func(resp *protocol.DescribeGroupsResponse, err error) {
			if err != nil {
				next(err)
				return
			}
			if len(resp.Groups) != len(ids) {
				err = fmt.Errorf("%s %s leaves groups out of its DescribeGroups response", c.terms.broker, addr)
			}
			for _, g := range resp.Groups {
				if g.ErrorCode != kerr.None {
					err = fmt.Errorf("%s does not describe group %q: %s", c.terms.cluster, g.GroupId, kerr.Name(g.ErrorCode))
				} else if HasMembers(g.GroupState) {
					active[g.GroupId] = true
				}
			}
			next(err)
		})
	}, func(err error) { done(active, err) })
}

// Commit is a committed offset, or the start offset of a share group.
type Commit struct {
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	// Unfinished counts a share group's records from Offset on that it has yet to process, or is -1.
	Unfinished int64
}

// SortedPartitions returns the keys of commits in order.
func SortedPartitions(commits map[Partition]Commit) []Partition {
	names := slices.AppendSeq(make([]Partition, 0, len(commits)), maps.Keys(commits))
	slices.SortFunc(names, Partition.Compare)
	return names
}

// Commits are the offsets of a group, or the reason why they are unknown.
type Commits struct {
	Offsets map[Partition]Commit
	Err     error
}

// commitReader collects the responses of one call of Cluster.Commits.
type commitReader struct {
	*Cluster
	stable   bool
	isWanted func(topic string) bool
	results  map[string]Commits
	topics   map[string][]protocol.OffsetFetchRequestTopics // to ask for, by group; nil for all
}

var errLeftOut = errors.New("the response leaves the group out")

// Commits returns the groups' offsets of the wanted topics, by group. With stable, a group fails while a
// transaction has pending offsets of such a topic.
func (c *Cluster) Commits(m *Metadata, groups []Group, stable bool, isWanted func(topic string) bool, done func(map[string]Commits)) {
	r := &commitReader{Cluster: c, stable: stable, isWanted: isWanted, results: make(map[string]Commits, len(groups))}
	var consumers, shares []Group
	for _, g := range groups {
		if r.results[g.ID] = (Commits{Err: errLeftOut}); g.IsShare {
			shares = append(shares, g)
		} else {
			consumers = append(consumers, g)
		}
	}
	r.fetchConsumers(m, consumers, func() {
		inBatches(m, shares, r.fetchShares, func(error) {
			for id, result := range r.results {
				if errors.Is(result.Err, kerr.GroupAuthorizationFailed) {
					result.Err = fmt.Errorf("%w; grant Describe on it to the %s's user, or leave it out of --groups", result.Err, c.terms.reader)
				}
				if result.Err != nil {
					r.results[id] = Commits{Err: fmt.Errorf("cannot read the offsets of group %q at %s: %w", id, c.terms.cluster, result.Err)}
				}
			}
			r.advanceFinished(m, shares, func() { done(r.results) })
		})
	})
}

// note keeps the response of a group's coordinator, whatever other brokers respond.
func (r *commitReader) note(id string, offsets map[Partition]Commit, err error) {
	switch old, isAsked := r.results[id]; {
	case !isAsked, old.Err == nil:
	case !errors.Is(err, kerr.NotCoordinator), errors.Is(old.Err, errLeftOut):
		r.results[id] = Commits{offsets, err}
	}
}

func (r *commitReader) fail(ids []string, err error) {
	for _, id := range ids {
		r.note(id, nil, err)
	}
}

func (r *commitReader) fetchConsumers(m *Metadata, groups []Group, done func()) {
	inBatches(m, groups, r.fetchBatch, func(error) { r.dropStale(m, groups, done) })
}

func (r *commitReader) fetchBatch(addr string, ids []string, done func(error)) {
	req := protocol.NewOffsetFetchRequest()
	req.RequireStable = r.stable
	for _, id := range ids {
		req.Groups = append(req.Groups, protocol.OffsetFetchRequestGroup{GroupId: id, MemberEpoch: -1, Topics: r.topics[id]})
	}
	askBuilt(r.Cluster, addr, func(v rpc.Versions) (protocol.Request, error) {
		if v[protocol.KeyOffsetFetch].MaxVersion <= OffsetFetchVersion {
			return nil, rpc.ErrUnsupportedVersion
		}
		return req, nil
	}, OffsetFetchVersion+1, func(resp *protocol.OffsetFetchResponse, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnsupportedVersion):
			Each(len(ids), singlesAtOnce/batchesAtOnce, func(i int, next func(error)) { r.fetchSingle(addr, ids[i], next) }, done)
			return
		case err != nil:
			r.fail(ids, err)
		default:
			for _, g := range resp.Groups {
				offsets, err := ReadCommits(asSingle(g), r.isWanted)
				r.note(g.GroupId, offsets, err)
			}
		}
		done(nil)
	})
}

// asSingle converts one group of a response to the form that OffsetFetchVersion has.
func asSingle(g protocol.OffsetFetchResponseGroup) *protocol.OffsetFetchResponse {
	single := &protocol.OffsetFetchResponse{ErrorCode: g.ErrorCode, Topics: make([]protocol.OffsetFetchResponseTopic, len(g.Topics))}
	for i, t := range g.Topics {
		single.Topics[i].Name = t.Name
		for _, p := range t.Partitions {
			single.Topics[i].Partitions = append(single.Topics[i].Partitions, protocol.OffsetFetchResponsePartition(p))
		}
	}
	return single
}

func (r *commitReader) fetchSingle(addr, id string, done func(error)) {
	askBuilt(r.Cluster, addr, func(v rpc.Versions) (protocol.Request, error) {
		return &protocol.OffsetFetchRequest{GroupId: id, RequireStable: r.stable && v[protocol.KeyOffsetFetch].MaxVersion >= OffsetFetchVersion}, nil
	}, OffsetFetchVersion, func(resp *protocol.OffsetFetchResponse, err error) {
		var offsets map[Partition]Commit
		if err == nil {
			offsets, err = ReadCommits(resp, r.isWanted)
		}
		r.note(id, offsets, err)
		done(nil)
	})
}

func (r *commitReader) fetchShares(addr string, ids []string, done func(error)) {
	req := &protocol.DescribeShareGroupOffsetsRequest{}
	for _, id := range ids {
		req.Groups = append(req.Groups, protocol.DescribeShareGroupOffsetsRequestGroup{GroupId: id})
	}
	ask(r.Cluster, addr, req, 1, func(resp *protocol.DescribeShareGroupOffsetsResponse, err error) {
		if err != nil {
			r.fail(ids, err)
		} else {
			for _, g := range resp.Groups {
				offsets, err := ReadStartOffsets(g, r.isWanted)
				r.note(g.GroupId, offsets, err)
			}
		}
		done(nil)
	})
}

// ReadCommits extracts the offsets of the wanted topics from a response of OffsetFetchVersion or below.
func ReadCommits(resp *protocol.OffsetFetchResponse, isWanted func(topic string) bool) (map[Partition]Commit, error) {
	commits := map[Partition]Commit{}
	for _, t := range resp.Topics {
		if !isWanted(t.Name) {
			continue
		}
		if len(commits) == 0 {
			commits = make(map[Partition]Commit, len(t.Partitions))
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != kerr.None {
				return nil, kerr.FromCode(p.ErrorCode)
			}
			if p.CommittedOffset >= 0 {
				commits[Partition{t.Name, p.PartitionIndex}] = Commit{p.CommittedOffset, p.CommittedLeaderEpoch, *cmp.Or(p.Metadata, new("")), -1}
			}
		}
	}
	return commits, kerr.FromCode(resp.ErrorCode)
}

// ReadStartOffsets extracts a share group's start offsets of the wanted topics.
func ReadStartOffsets(g protocol.DescribeShareGroupOffsetsResponseGroup, isWanted func(topic string) bool) (map[Partition]Commit, error) {
	starts := map[Partition]Commit{}
	for _, t := range g.Topics {
		if !isWanted(t.TopicName) {
			continue
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != kerr.None {
				return nil, kerr.FromCode(p.ErrorCode)
			}
			if p.StartOffset >= 0 {
				starts[Partition{t.TopicName, p.PartitionIndex}] = Commit{Offset: p.StartOffset, LeaderEpoch: -1, Unfinished: p.Lag}
			}
		}
	}
	return starts, kerr.FromCode(g.ErrorCode)
}
