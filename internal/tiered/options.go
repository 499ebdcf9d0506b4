package tiered

import (
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/remotestore"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
	"github.com/ottla-io/ottla/internal/tiered/reader"
)

// options are the node settings, as they are now.
type options struct {
	interval, backoff, maxBackoff time.Duration
	jitter                        float64
	fetchWait, listOffsetsTimeout time.Duration
	fromLastTiered                bool
}

// configure applies static and dynamic settings.
func (m *Manager) configure(n *config.Node) {
	m.options.Store(&options{
		interval:           n.Duration("remote.log.manager.task.interval.ms"),
		backoff:            n.Duration("remote.log.manager.task.retry.backoff.ms"),
		maxBackoff:         n.Duration("remote.log.manager.task.retry.backoff.max.ms"),
		jitter:             n.Double("remote.log.manager.task.retry.jitter"),
		fetchWait:          n.Duration("remote.fetch.max.wait.ms"),
		listOffsetsTimeout: n.Duration("remote.list.offsets.request.timeout.ms"),
		fromLastTiered:     n.Bool("follower.fetch.last.tiered.offset.enable"),
	})
	window := func(num, seconds string) time.Duration {
		return duration.Seconds((n.Long(num) - 1) * n.Long(seconds))
	}
	m.copyQuota.set(n.Long("remote.log.manager.copy.max.bytes.per.second"),
		window("remote.log.manager.copy.quota.window.num", "remote.log.manager.copy.quota.window.size.seconds"))
	m.fetchQuota.set(n.Long("remote.log.manager.fetch.max.bytes.per.second"),
		window("remote.log.manager.fetch.quota.window.num", "remote.log.manager.fetch.quota.window.size.seconds"))
	m.copiers.size = n.Int("remote.log.manager.copier.thread.pool.size")
	m.expirers.size = n.Int("remote.log.manager.expiration.thread.pool.size")
	m.reader.Configure(m.readerOptions(n))
}

const maxChunkBytes = 16 << 20

func (m *Manager) readerOptions(n *config.Node) reader.Options {
	r := m.remote
	return reader.Options{
		ChunkBytes:      min(r.Long("chunk.size"), maxChunkBytes),
		ReadAheadBytes:  min(r.Long("fetch.chunk.cache.prefetch.max.size"), r.Long("fetch.chunk.cache.size")),
		ChunkCacheBytes: r.Long("fetch.chunk.cache.size"),
		IndexCacheBytes: min(r.Long("fetch.indexes.cache.size"), n.Long("remote.log.index.file.cache.total.size.bytes")),
		ChunkTTL:        duration.Millis(r.Long("fetch.chunk.cache.retention.ms")),
		IndexTTL:        n.Duration("remote.log.index.file.cache.ttl.ms"),
		Concurrency:     n.Int("remote.log.reader.threads"),
		MaxPending:      n.Int("remote.log.reader.max.pending.tasks"),
		OnDamage:        func(err error) { m.storeDelayed(env.ObjectGet, err) },
	}
}

func topicOptions(r *config.RemoteStorage) metalog.TopicOptions {
	return metalog.TopicOptions{
		Partitions:        int(r.Long("remote.log.metadata.topic.num.partitions")),
		ReplicationFactor: int(r.Long("remote.log.metadata.topic.replication.factor")),
		MinISR:            int(r.Long("remote.log.metadata.topic.min.isr")),
		RetentionMs:       r.Long("remote.log.metadata.topic.retention.ms"),
	}
}

func layoutOf(r *config.RemoteStorage) objects.Layout {
	if r.AivenLayout {
		return objects.Aiven{KeyPrefix: r.KeyPrefix, ChunkBytes: r.Long("chunk.size"), IsInDirectory: r.Dir != ""}
	}
	return objects.Local{}
}

func (m *Manager) storeOptions() env.ObjectStoreOptions {
	return remotestore.Options(m.env, m.remote, m.storeDelayed)
}
