package source

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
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
	c.listOffsets(m, partitions, consumerID, timestamp, done)
}

// Hidden is the log end offset of a partition whose leader refuses to reveal it.
const Hidden int64 = -2

// RefusesLogEnd reports whether an error code of ListOffsets means that a source serves no request for a log end
// offset. Any other is a failure, after which the offset is unknown.
func RefusesLogEnd(code int16) bool {
	return code == kerr.InvalidRequest.Code || code == kerr.UnsupportedVersion.Code || code == kerr.ClusterAuthorizationFailed.Code
}

// LogEnds asks the leaders for their log end offsets, which include the records that are not committed. A source that
// does not know the request's replica id responds with its high watermarks, or refuses, which gives Hidden.
func (c *Cluster) LogEnds(m *Metadata, partitions []Partition, done func(map[Partition]int64, error)) {
	c.listOffsets(m, partitions, debuggingID, Latest, done)
}

// The replica ids with which a client may send ListOffsets.
const consumerID, debuggingID = -1, -2

func (c *Cluster) listOffsets(m *Metadata, partitions []Partition, replicaID int32, timestamp int64, done func(map[Partition]int64, error)) {
	requests := map[string]*protocol.ListOffsetsRequest{}
	var failure error
	for _, p := range partitions {
		leader := m.Leader(p)
		if leader.Addr == "" {
			failure = fmt.Errorf("%s has no leader at %s", p, c.terms.cluster)
			continue
		}
		req := requests[leader.Addr]
		if req == nil {
			req = protocol.NewListOffsetsRequest()
			req.ReplicaId, requests[leader.Addr] = replicaID, req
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
					} else if replicaID == debuggingID && RefusesLogEnd(p.ErrorCode) {
						offsets[name] = Hidden
					} else {
						err = fmt.Errorf("%s gives no offset for %s: %s", c.terms.cluster, name, kerr.Name(p.ErrorCode))
					}
				}
			}
			next(err)
		})
	}, func(err error) {
		if err = cmp.Or(err, failure); err == nil && len(offsets) < len(partitions) {
			err = errors.New(c.terms.cluster + " left partitions out of its ListOffsets response")
		}
		done(offsets, err)
	})
}

// Settings are the effective settings of a topic, or the error that the source gave for them.
type Settings struct {
	Values map[string]string
	// Own has those of the values that the topic sets itself.
	Own map[string]string
	Err error
}

// The types of resources in DescribeConfigs, and the origins of a value that is set on such a resource.
const (
	topicResource, groupResource = 2, 32
	setOnTopic, setOnGroup       = 1, 8
)

// Settings asks for the effective values of some settings of the topics, or of all if keys is nil.
func (c *Cluster) Settings(m *Metadata, topics, keys []string, done func(map[string]Settings, error)) {
	settings := map[string]Settings{}
	req := protocol.NewDescribeConfigsRequest()
	for _, name := range topics {
		settings[name] = Settings{Err: fmt.Errorf("%s does not describe the settings of topic %s", c.terms.cluster, name)}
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
			s := Settings{Values: map[string]string{}, Own: map[string]string{}}
			if r.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				s.Err = fmt.Errorf("%s denies DescribeConfigs on topic %s; grant it to the %s's user", c.terms.cluster, r.ResourceName, c.terms.reader)
			} else if r.ErrorCode != kerr.None {
				s.Err = fmt.Errorf("%s does not describe the settings of topic %s: %s", c.terms.cluster, r.ResourceName, kerr.Name(r.ErrorCode))
			}
			for _, entry := range r.Configs {
				if entry.Value != nil {
					s.Values[entry.Name] = *entry.Value
				}
			}
			toKafkaSettings(s.Values)
			for _, entry := range r.Configs {
				if value, ok := s.Values[entry.Name]; ok && entry.ConfigSource == setOnTopic {
					s.Own[entry.Name] = value
				}
			}
			settings[r.ResourceName] = s
		}
		done(settings, nil)
	})
}

// CheckRead fails unless the mirror may read the topics. It reads no record: a broker authorizes a fetch
// before it looks at leadership and offset. The leader epoch gets an error that is routine, so that the
// broker does not count the check as a consumer whose offset is out of range.
func (c *Cluster) CheckRead(m *Metadata, topics []string, done func(error)) {
	req := protocol.NewFetchRequest()
	for _, name := range topics {
		p := protocol.NewFetchRequestFetchPartition()
		p.FetchOffset, p.CurrentLeaderEpoch = math.MaxInt64, math.MaxInt32
		req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: name, Partitions: []protocol.FetchRequestFetchPartition{p}})
	}
	ask(c, m.Addresses()[0], req, 12, func(resp *protocol.FetchResponse, err error) {
		if err != nil {
			done(err)
			return
		}
		for _, t := range resp.Responses {
			if len(t.Partitions) > 0 && t.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
				done(fmt.Errorf("%s denies Read on topic %s; grant it to the %s's user", c.terms.cluster, t.Topic, c.terms.reader))
				return
			}
		}
		done(nil)
	})
}
