package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// Compare orders partitions by topic and index.
func (p Partition) Compare(o Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, o.Topic), cmp.Compare(p.Index, o.Index))
}

// The timestamps of ListOffsets.
const (
	Latest   int64 = -1
	Earliest int64 = -2
)

// Offsets asks the leaders for an offset of each partition. With an error, the result lacks some. A partition
// without a record from a timestamp on gets math.MaxInt64.
func (c *Cluster) Offsets(m *Metadata, partitions []Partition, timestamp int64, done func(map[Partition]int64, error)) {
	requests := map[string]*protocol.ListOffsetsRequest{}
	var failure error
	for _, p := range partitions {
		leader := m.Leader(p)
		if leader.Addr == "" {
			failure = fmt.Errorf("%s has no leader at the source", p)
			continue
		}
		req := requests[leader.Addr]
		if req == nil {
			req = protocol.NewListOffsetsRequest()
			req.ReplicaId, requests[leader.Addr] = -1, req
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != p.Topic {
			req.Topics = append(req.Topics, protocol.ListOffsetsRequestListOffsetsTopic{Name: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.ListOffsetsRequestListOffsetsPartition{
			PartitionIndex: p.Index, CurrentLeaderEpoch: leader.Epoch, Timestamp: timestamp,
		})
	}
	offsets, addresses := map[Partition]int64{}, slices.Sorted(maps.Keys(requests))
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		ask(c, addresses[i], requests[addresses[i]], 6, func(resp *protocol.ListOffsetsResponse, err error) {
			if err != nil {
				next(err)
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if name := (Partition{t.Name, p.PartitionIndex}); p.ErrorCode == kerr.None && p.Offset >= 0 {
						offsets[name] = p.Offset
					} else if p.ErrorCode == kerr.None && timestamp >= 0 {
						offsets[name] = math.MaxInt64
					} else {
						err = fmt.Errorf("the source gives no offset for %s: %s", name, kerr.Name(p.ErrorCode))
					}
				}
			}
			next(err)
		})
	}, func(err error) {
		if err = cmp.Or(err, failure); err == nil && len(offsets) < len(partitions) {
			err = errors.New("the source left partitions out of its ListOffsets response")
		}
		done(offsets, err)
	})
}

// Settings are the effective settings of a topic, or the error that the source gave for them.
type Settings struct {
	Values map[string]string
	Err    error
}

// Settings asks for the effective values of some settings of the topics.
func (c *Cluster) Settings(m *Metadata, topics, keys []string, done func(map[string]Settings, error)) {
	const topicResource = 2
	settings := map[string]Settings{}
	req := protocol.NewDescribeConfigsRequest()
	for _, name := range topics {
		settings[name] = Settings{Err: fmt.Errorf("the source does not describe the settings of topic %s", name)}
		req.Resources = append(req.Resources, protocol.DescribeConfigsRequestDescribeConfigsResource{
			ResourceType: topicResource, ResourceName: name, ConfigurationKeys: keys,
		})
	}
	if len(topics) == 0 {
		done(settings, nil)
		return
	}
	// Always the same broker, because static defaults can differ between brokers.
	ask(c, m.Addresses()[0], req, 4, func(resp *protocol.DescribeConfigsResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		for _, r := range resp.Results {
			s := Settings{Values: map[string]string{}}
			if r.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				s.Err = fmt.Errorf("the source denies DescribeConfigs on topic %s; grant it to the mirror's user", r.ResourceName)
			} else if r.ErrorCode != kerr.None {
				s.Err = fmt.Errorf("the source does not describe the settings of topic %s: %s", r.ResourceName, kerr.Name(r.ErrorCode))
			}
			for _, entry := range r.Configs {
				if entry.Value != nil {
					s.Values[entry.Name] = *entry.Value
				}
			}
			toKafkaSettings(s.Values)
			settings[r.ResourceName] = s
		}
		done(settings, nil)
	})
}

// CheckRead fails unless the mirror may read the topics. It reads no record: a broker authorizes a fetch
// before it looks at leadership and offset.
func (c *Cluster) CheckRead(m *Metadata, topics []string, done func(error)) {
	req := protocol.NewFetchRequest()
	for _, name := range topics {
		p := protocol.NewFetchRequestFetchPartition()
		p.FetchOffset = math.MaxInt64
		req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: name, Partitions: []protocol.FetchRequestFetchPartition{p}})
	}
	ask(c, m.Addresses()[0], req, 12, func(resp *protocol.FetchResponse, err error) {
		if err != nil {
			done(err)
			return
		}
		for _, t := range resp.Responses {
			if len(t.Partitions) > 0 && t.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
				done(fmt.Errorf("the source denies Read on topic %s; grant it to the mirror's user", t.Topic))
				return
			}
		}
		done(nil)
	})
}

// Group is a group of the source.
type Group struct {
	ID          string
	coordinator string
	state       string // "" if the source is too old to list it
}

// Groups lists the groups that match a pattern, sorted. Share groups have no offsets to copy.
func (c *Cluster) Groups(m *Metadata, pattern *regexp.Regexp, done func([]Group, error)) {
	var groups []Group
	addresses := m.Addresses()
	Each(len(addresses), len(addresses), func(i int, next func(error)) {
		ask(c, addresses[i], protocol.NewListGroupsRequest(), 4, func(resp *protocol.ListGroupsResponse, err error) {
			if err == nil && resp.ErrorCode != kerr.None {
				err = fmt.Errorf("source broker %s does not list its groups: %s", addresses[i], kerr.Name(resp.ErrorCode))
			}
			if err == nil {
				for _, g := range resp.Groups {
					if g.GroupId != "" && g.ProtocolType != "share" && pattern.MatchString(g.GroupId) {
						groups = append(groups, Group{g.GroupId, addresses[i], g.GroupState})
					}
				}
			}
			next(err)
		})
	}, func(err error) {
		slices.SortFunc(groups, func(a, b Group) int {
			return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.coordinator, b.coordinator))
		})
		done(groups, err)
	})
}

// HasMembers reports whether a group's state is that of a group with members.
func HasMembers(state string) bool { return state != "Empty" && state != "Dead" }

// IsActive reports whether a group has members.
func (c *Cluster) IsActive(g Group, done func(bool, error)) {
	if g.state != "" {
		done(HasMembers(g.state), nil)
		return
	}
	ask(c, g.coordinator, &protocol.DescribeGroupsRequest{Groups: []string{g.ID}}, 2, func(resp *protocol.DescribeGroupsResponse, err error) {
		if err == nil && (len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != kerr.None) {
			err = fmt.Errorf("the source does not describe group %q", g.ID)
		}
		done(err == nil && HasMembers(resp.Groups[0].GroupState), err)
	})
}

// Commit is a committed offset.
type Commit struct {
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// OffsetFetchVersion is the last version of OffsetFetch for a single group.
const OffsetFetchVersion = 7

// Commits returns a group's offsets. With stable, it fails while a transaction has pending offsets of a
// topic that is wanted.
func (c *Cluster) Commits(g Group, stable bool, isWanted func(topic string) bool, done func(map[Partition]Commit, error)) {
	askBuilt(c, g.coordinator, func(v rpc.Versions) (protocol.Request, error) {
		return &protocol.OffsetFetchRequest{GroupId: g.ID, RequireStable: stable && v[protocol.KeyOffsetFetch].MaxVersion >= OffsetFetchVersion}, nil
	}, OffsetFetchVersion, func(resp *protocol.OffsetFetchResponse, err error) {
		var commits map[Partition]Commit
		if err == nil {
			commits, err = ReadCommits(resp, isWanted)
		}
		if errors.Is(err, kerr.GroupAuthorizationFailed) {
			err = fmt.Errorf("%w; grant Describe on it to the mirror's user, or leave it out of --groups", err)
		}
		if err != nil {
			err = fmt.Errorf("cannot read the offsets of group %q at the source: %w", g.ID, err)
		}
		done(commits, err)
	})
}

// ReadCommits extracts the offsets of the wanted topics from a response of OffsetFetchVersion or below.
func ReadCommits(resp *protocol.OffsetFetchResponse, isWanted func(topic string) bool) (map[Partition]Commit, error) {
	commits := map[Partition]Commit{}
	for _, t := range resp.Topics {
		if !isWanted(t.Name) {
			continue
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != kerr.None {
				return nil, kerr.FromCode(p.ErrorCode)
			}
			if p.CommittedOffset >= 0 {
				commits[Partition{t.Name, p.PartitionIndex}] = Commit{p.CommittedOffset, p.CommittedLeaderEpoch, *cmp.Or(p.Metadata, new(""))}
			}
		}
	}
	return commits, kerr.FromCode(resp.ErrorCode)
}
