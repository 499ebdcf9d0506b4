// Package source is the client with which a mirror asks its source for metadata, settings and offsets.
//
// Called by package mirror, on whose queue all methods and callbacks run.
//
// It is also the boundary to other implementations of the protocol: the files foreign_*.go turn their settings,
// batches and hidden offsets into Kafka's, and connection.go and limits.go follow their quotas and connection limits.
//
// Never sends a request that changes the source, and never accepts metadata of another cluster than the
// expected one.
package source

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/topicpolicy"
	"github.com/ottla-io/ottla/internal/uuid"
)

// RequestTimeout bounds each request to the source.
const RequestTimeout = 10 * time.Second

// ErrReplaced means that another cluster responds at the source's addresses.
var ErrReplaced = errors.New("the source has been replaced")

// Options describe a source.
type Options struct {
	Env       env.Env
	Queue     env.Queue
	Dialer    rpc.Dialer
	Name      string // in log lines
	ClientID  string
	Bootstrap []string
	ClusterID string // "" accepts any
	// IsBackup keeps the words source and mirror out of the errors.
	IsBackup bool
	// SkipsSilent makes requests fail at once for a broker that has let one time out, until ForgetSilent is called.
	// It does not apply to a cluster of one broker, which no other can replace.
	SkipsSilent bool
}

// Timeout is RequestTimeout, or more for a backup whose dialer allows for a slow login.
func (o *Options) Timeout() time.Duration {
	if o.IsBackup {
		return max(RequestTimeout, o.Dialer.SetupTimeout)
	}
	return RequestTimeout
}

// Cluster holds the connections to a source, apart from those that fetch records.
type Cluster struct {
	Options
	terms       terms
	connections map[string]*connection // by address
	known       []string               // the brokers' addresses in the last metadata
	knownID     string                 // the cluster id in the last metadata
	topicIDs    map[string]uuid.UUID   // by name, from the last metadata that had the topic
	confirmed   map[groupTopic]bool    // see dropStale
	turn        int
	closed      bool
}

// New returns a Cluster that has not connected yet.
func New(o Options) *Cluster {
	return &Cluster{Options: o, terms: termsOf(o), connections: map[string]*connection{}, topicIDs: map[string]uuid.UUID{}}
}

// Close ends the connections. Running and later requests fail.
func (c *Cluster) Close() {
	c.closed = true
	for _, addr := range slices.Sorted(maps.Keys(c.connections)) {
		c.connections[addr].close()
	}
}

// ForgetSilent gives the brokers that have let a request time out another chance.
func (c *Cluster) ForgetSilent() {
	for _, addr := range slices.Sorted(maps.Keys(c.connections)) {
		c.connections[addr].silence = nil
	}
}

// Dial returns a new client for an address, which the caller closes.
func (c *Cluster) Dial(addr string) *rpc.Client {
	return c.Dialer.NewClient(c.Env, rpc.Peer{Name: c.Name, ClientID: c.ClientID, Address: rpc.At(addr)})
}

// Each runs step for 0 to n-1, at most width at once, and then calls done with the first error.
func Each(n, width int, step func(i int, next func(error)), done func(error)) {
	var first error
	var started, running int
	var isStarting bool
	var advance func()
	advance = func() {
		if isStarting {
			return
		}
		for isStarting = true; started < n && running < width; {
			started, running = started+1, running+1
			step(started-1, func(err error) {
				if running--; first == nil {
					first = err
				}
				advance()
			})
		}
		if isStarting = false; running == 0 {
			done(first)
		}
	}
	advance()
}

// Metadata is one broker's view of the source.
type Metadata struct {
	ClusterID string
	Brokers   map[int32]string // addresses
	Topics    map[string]*Topic
}

// Topic is a topic of the source.
type Topic struct {
	ID                uuid.UUID // zero if the source has no topic ids
	Err               error
	IsInternal        bool      // the brokers keep their own state in it
	ReplicationFactor int       // the lowest of its partitions
	mostSettled       int       // the highest of the partitions whose ISR is complete
	Leaders           []Leader  // by partition
	Replicas          [][]int32 // by partition
	// ShrunkISRs has the size of the ISR for the partitions that have a replica outside it.
	ShrunkISRs map[int32]int
}

// Leader is the leader of a partition.
type Leader struct {
	Addr  string // "" if there is none
	Epoch int32  // -1 if the source has no reliable epochs
}

// Leader returns the leader of a partition, whose address is empty if the metadata names none.
func (m *Metadata) Leader(p Partition) Leader {
	if t := m.Topics[p.Topic]; t != nil && int(p.Index) < len(t.Leaders) {
		return t.Leaders[p.Index]
	}
	return Leader{Epoch: -1}
}

// Addresses returns the brokers' addresses, sorted.
func (m *Metadata) Addresses() []string { return slices.Sorted(maps.Values(m.Brokers)) }

// checkVersions fails unless a peer is a broker whose Fetch tells the log start offset, and whose Metadata can be
// kept from creating topics. Kafka has both since 1.0.
func (c *Cluster) checkVersions(v rpc.Versions) error {
	for _, needed := range []struct{ key, version int16 }{{protocol.KeyMetadata, 4}, {protocol.KeyFetch, 5}} {
		switch served, ok := v[needed.key]; {
		case !ok:
			return fmt.Errorf("it does not serve %s, so it is no broker; name a listener for clients, not that of a controller", protocol.Lookup(needed.key).Name)
		case served.MaxVersion < needed.version:
			return fmt.Errorf("it serves %s only up to version %d, and a %s needs version %d",
				protocol.Lookup(needed.key).Name, served.MaxVersion, c.terms.reader, needed.version)
		}
	}
	return nil
}

// metadataVersion is the highest version of Metadata that a mirror sends.
const metadataVersion = 12

// reliableEpochsFrom is the first version of Metadata whose leader epochs stay right during a reassignment.
const reliableEpochsFrom = 9

// Metadata asks for the named topics, or for all if topics is nil. Each call starts with another broker,
// so that one with outdated metadata cannot mislead for long.
func (c *Cluster) Metadata(topics []string, done func(*Metadata, error)) {
	c.turn++
	first := c.turn % max(len(c.known), 1)
	addresses := slices.Concat(c.known[first:], c.known[:first])
	for _, addr := range c.Bootstrap {
		if !slices.Contains(addresses, addr) {
			addresses = append(addresses, addr)
		}
	}
	c.tryMetadata(metadataRequest(topics), addresses, nil, done)
}

// MetadataAt is Metadata from one broker.
func (c *Cluster) MetadataAt(addr string, topics []string, done func(*Metadata, error)) {
	c.tryMetadata(metadataRequest(topics), []string{addr}, nil, done)
}

// Peek is MetadataAt for a broker whose metadata may be far behind. Later requests do not rely on its response.
func (c *Cluster) Peek(addr string, topics []string, done func(*Metadata, error)) {
	c.askMetadata(c.connectionTo(addr), metadataRequest(topics), func(m *Metadata, err error) {
		if err == nil && m.ClusterID != c.knownID {
			m, err = nil, ErrReplaced
		}
		done(m, err)
	})
}

func metadataRequest(topics []string) *protocol.MetadataRequest {
	req := protocol.NewMetadataRequest()
	req.AllowAutoTopicCreation, req.Topics = false, nil
	if topics != nil {
		req.Topics = make([]protocol.MetadataRequestTopic, len(topics))
		for i := range topics {
			req.Topics[i].Name = &topics[i]
		}
	}
	return req
}

func (c *Cluster) tryMetadata(req *protocol.MetadataRequest, addresses []string, failure error, done func(*Metadata, error)) {
	if len(addresses) == 0 {
		done(nil, failure)
		return
	}
	conn := c.connectionTo(addresses[0])
	c.askMetadata(conn, req, func(m *Metadata, err error) {
		switch {
		case err == nil:
			c.known, c.knownID, conn.isIdentified = m.Addresses(), m.ClusterID, true
			for name, t := range m.Topics {
				if t.Err == nil {
					c.topicIDs[name] = t.ID
				}
			}
			if !slices.Contains(c.known, conn.addr) { // a second connection to some broker, which may allow only a few
				conn.closeIfIdle()
			}
			done(m, nil)
			return
		case failure == nil, errors.Is(err, ErrReplaced), errors.Is(err, rpc.ErrAuthentication):
			failure = err
		}
		c.tryMetadata(req, addresses[1:], failure, done)
	})
}

func (c *Cluster) askMetadata(conn *connection, req *protocol.MetadataRequest, done func(*Metadata, error)) {
	var hasEpochs bool
	send(conn, func(v rpc.Versions) (protocol.Request, error) {
		hasEpochs = v[protocol.KeyMetadata].MaxVersion >= reliableEpochsFrom
		return req, c.checkVersions(v)
	}, metadataVersion, func(resp *protocol.MetadataResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(c.readMetadata(conn.addr, resp, hasEpochs))
	})
}

func (c *Cluster) readMetadata(addr string, resp *protocol.MetadataResponse, hasEpochs bool) (*Metadata, error) {
	switch {
	case resp.ClusterId == nil || *resp.ClusterId == "" || len(resp.Brokers) == 0:
		return nil, fmt.Errorf("%s %s names no cluster id or no brokers", c.terms.broker, addr)
	case c.ClusterID != "" && *resp.ClusterId != c.ClusterID:
		return nil, fmt.Errorf("%w: %s belongs to cluster %.40q, not to %s", ErrReplaced, addr, *resp.ClusterId, c.ClusterID)
	}
	m := &Metadata{ClusterID: *resp.ClusterId, Brokers: map[int32]string{}, Topics: map[string]*Topic{}}
	for _, b := range resp.Brokers {
		m.Brokers[b.NodeId] = config.HostPort{Host: b.Host, Port: int(b.Port)}.String()
	}
	for _, t := range resp.Topics {
		if t.Name == nil {
			continue
		}
		topic := &Topic{ID: t.TopicId, Err: kerr.FromCode(t.ErrorCode), IsInternal: t.IsInternal || topicpolicy.IsOwnTopic(*t.Name), Leaders: make([]Leader, len(t.Partitions))}
		topic.Replicas = make([][]int32, len(t.Partitions))
		for _, p := range t.Partitions {
			if p.PartitionIndex < 0 || int(p.PartitionIndex) >= len(topic.Leaders) {
				continue
			}
			leader := Leader{m.Brokers[p.LeaderId], -1}
			if hasEpochs {
				leader.Epoch = p.LeaderEpoch
			}
			topic.Leaders[p.PartitionIndex], topic.Replicas[p.PartitionIndex] = leader, p.ReplicaNodes
			if len(p.IsrNodes) < len(p.ReplicaNodes) {
				if topic.ShrunkISRs == nil {
					topic.ShrunkISRs = map[int32]int{}
				}
				topic.ShrunkISRs[p.PartitionIndex] = len(p.IsrNodes)
			} else {
				topic.mostSettled = max(topic.mostSettled, len(p.ReplicaNodes))
			}
			if n := len(p.ReplicaNodes); topic.ReplicationFactor == 0 || n < topic.ReplicationFactor {
				topic.ReplicationFactor = n // a partition that is being reassigned has more
			}
		}
		m.Topics[*t.Name] = topic
	}
	return m, nil
}
