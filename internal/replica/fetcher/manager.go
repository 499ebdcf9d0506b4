package fetcher

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Config configures the fetchers.
type Config struct {
	NodeID         int32
	Listener       string        // inter.broker.listener.name
	Fetchers       int           // num.replica.fetchers, per leader
	MaxWait        time.Duration // replica.fetch.wait.max.ms
	MinBytes       int           // replica.fetch.min.bytes
	MaxBytes       int           // replica.fetch.response.max.bytes
	PartitionBytes int           // replica.fetch.max.bytes
	Backoff        time.Duration // replica.fetch.backoff.ms, after an error
	Timeout        time.Duration // replica.socket.timeout.ms
	Streaming      bool          // ask the leaders to stream
	Dialer         rpc.Dialer
}

// ConfigFrom builds a Config from the node's static configuration.
func ConfigFrom(n *config.Node, dialer rpc.Dialer) Config {
	return Config{
		NodeID:         n.NodeID,
		Listener:       n.InterBrokerListener,
		Fetchers:       max(n.Int("num.replica.fetchers"), 1),
		MaxWait:        n.Duration("replica.fetch.wait.max.ms"),
		MinBytes:       n.Int("replica.fetch.min.bytes"),
		MaxBytes:       n.Int("replica.fetch.response.max.bytes"),
		PartitionBytes: n.Int("replica.fetch.max.bytes"),
		Backoff:        n.Duration("replica.fetch.backoff.ms"),
		Timeout:        n.Duration("replica.socket.timeout.ms"),
		// A stream sends each record at once, so it cannot wait for replica.fetch.min.bytes.
		Streaming: n.Bool("ottla.replica.streaming.enable") && n.Int("replica.fetch.min.bytes") <= 1,
		Dialer:    dialer,
	}
}

// fetcherID identifies one of the fetchers that replicate from a leader. A leader can have several
// fetchers, so that a slow partition does not delay all its other partitions.
type fetcherID struct {
	leader int32
	shard  int
}

// Manager assigns followed partitions to fetchers (Kafka's ReplicaFetcherManager). It implements
// replica.Fetchers. It needs no lock, because replica.Manager never calls it concurrently.
type Manager struct {
	env         env.Env
	cfg         Config
	replicas    *replica.Manager
	brokerEpoch func() int64

	fetchers  map[fetcherID]*fetcher
	assigned  map[*replica.Partition]*fetcher
	waits     responseWaits
	fallbacks fallbacks
}

// NewManager returns a Manager without fetchers. Pass it to replicas.Join.
func NewManager(e env.Env, cfg Config, replicas *replica.Manager, brokerEpoch func() int64) *Manager {
	return &Manager{
		env: e, cfg: cfg, replicas: replicas, brokerEpoch: brokerEpoch,
		fetchers: map[fetcherID]*fetcher{}, assigned: map[*replica.Partition]*fetcher{},
		fallbacks: fallbacks{byLeader: map[int32]fallback{}},
	}
}

// Follow implements replica.Fetchers.
func (m *Manager) Follow(p *replica.Partition, leader, leaderEpoch int32) {
	id := fetcherID{leader, p.Shard(m.cfg.Fetchers)}
	f := m.fetchers[id]
	if f == nil {
		f = newFetcher(m, id)
		m.fetchers[id] = f
	}
	if m.assigned[p] != f {
		m.Unfollow(p)
		m.assigned[p] = f
		f.partitionCount++
	}
	f.follow(p, leaderEpoch)
}

// Unfollow implements replica.Fetchers.
func (m *Manager) Unfollow(p *replica.Partition) {
	if f := m.assigned[p]; f != nil {
		delete(m.assigned, p)
		f.partitionCount--
		f.unfollow(p)
	}
}

// Resize implements replica.Fetchers.
func (m *Manager) Resize(n int) bool {
	if n == m.cfg.Fetchers {
		return false
	}
	for _, f := range m.sortedFetchers() {
		f.queue.stop()
		f.client.Close()
		m.waits.remove(f.wait)
	}
	clear(m.fetchers)
	m.cfg.Fetchers = n
	return true
}

// CloseIdle implements replica.Fetchers.
func (m *Manager) CloseIdle() {
	for _, f := range m.sortedFetchers() {
		if f.partitionCount == 0 {
			delete(m.fetchers, f.id)
			f.close()
		}
	}
}

// Close implements replica.Fetchers.
func (m *Manager) Close() {
	for _, f := range m.sortedFetchers() {
		f.close()
	}
}

// sortedFetchers returns the fetchers in a fixed order. Iterating over the map would post events in
// random order, and a simulator run could then not be reproduced from its seed.
func (m *Manager) sortedFetchers() []*fetcher {
	return slices.SortedFunc(maps.Values(m.fetchers), func(a, b *fetcher) int {
		return cmp.Or(cmp.Compare(a.id.leader, b.id.leader), cmp.Compare(a.id.shard, b.id.shard))
	})
}

// address returns a broker's inter-broker host:port, or "" if the metadata has none.
func (m *Manager) address(broker int32) string {
	return m.replicas.Image().Cluster.BrokerAddress(broker, m.cfg.Listener)
}

func (id fetcherID) String() string {
	return "fetcher-" + strconv.Itoa(id.shard) + "-" + strconv.Itoa(int(id.leader))
}

// NewClient returns a connection to a leader for other requests than fetches, and their timeout. A fetcher's own
// connection can have many seconds of records ahead of a response. The caller closes it.
func (m *Manager) NewClient(leader int32, purpose string) (*rpc.Client, time.Duration) {
	return m.cfg.Dialer.NewClient(m.env, rpc.Peer{
		Name:     fmt.Sprint("broker ", leader),
		ClientID: fmt.Sprintf("broker-%d-%s", m.cfg.NodeID, purpose),
		Address:  func() string { return m.address(leader) },
	}), m.cfg.Timeout
}
