package monitor

import (
	"github.com/ottla-io/ottla/internal/tiered"
)

// tieredStorage reports the remote tier. Without one, the families have no samples.
func (c *collector) tieredStorage(e *exposition) {
	stats := c.n.Tier().Stats()
	tieredTopics(e, stats.Topics)
	failures := e.family(counter, "ottla_remote_errors_total", "Failed operations of tiered storage.", "operation", "cause")
	for f, n := range stats.Failures {
		failures(float64(n), string(f.Operation), f.Cause)
	}
	retries := e.family(counter, "ottla_remote_retries_total", "Requests to the remote store that failed or stalled and were retried.", "operation", "cause")
	for f, n := range stats.Retries {
		retries(float64(n), string(f.Operation), f.Cause)
	}
	cached := e.family(gauge, "ottla_remote_cache_bytes", "Memory of the caches of remote chunks and indexes.", "cache")
	queued := e.family(gauge, "ottla_remote_queued_reads", "Remote reads that wait for a reader or for cache space.")
	throttle := e.family(gauge, "ottla_remote_throttle_seconds", "Time until a quota admits the next transfer.", "operation")
	known := e.family(gauge, "ottla_remote_known_segments", "Remote segments whose metadata the broker keeps in memory.")
	if c.n.Tier() != nil {
		known(float64(stats.KnownSegments))
		cached(float64(stats.ChunkCacheBytes), "chunks")
		cached(float64(stats.IndexCacheBytes), "indexes")
		queued(float64(stats.QueuedReads))
		throttle(stats.CopyThrottle.Seconds(), string(tiered.Copy))
		throttle(stats.FetchThrottle.Seconds(), string(tiered.Fetch))
	}
}

func tieredTopics(e *exposition, topics map[string]tiered.TopicStats) {
	const kafka = "kafka_server_brokertopicmetrics_remote"
	copies := e.family(counter, kafka+"copyrequests_total", "Segments uploaded.", "topic")
	copyBytes := e.family(counter, kafka+"copybytes_total", "Bytes of the segments uploaded.", "topic")
	fetches := e.family(counter, kafka+"fetchrequests_total", "Reads served from remote segments.", "topic")
	fetchBytes := e.family(counter, kafka+"fetchbytes_total", "Bytes served from remote segments.", "topic")
	deletes := e.family(counter, kafka+"deleterequests_total", "Remote segments deleted.", "topic")
	rebuilds := e.family(counter, "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total",
		"Times that a follower rebuilt its state from remote storage.", "topic")
	segments := e.family(gauge, kafka+"logmetadatacount", "Remote segments of the partitions that this broker leads.", "topic")
	size := e.family(gauge, kafka+"logsizebytes", "Remote bytes of the partitions that this broker leads.", "topic")
	copyLag := e.family(gauge, kafka+"copylagsegments", "Sealed segments that are not uploaded yet.", "topic")
	copyLagBytes := e.family(gauge, kafka+"copylagbytes", "Bytes of the sealed segments that are not uploaded yet.", "topic")
	deleteLag := e.family(gauge, kafka+"deletelagsegments", "Remote segments whose deletion is due.", "topic")
	for topic, t := range topics {
		copies(float64(t.Copied.Count), topic)
		copyBytes(float64(t.Copied.Bytes), topic)
		fetches(float64(t.Fetched.Count), topic)
		fetchBytes(float64(t.Fetched.Bytes), topic)
		deletes(float64(t.Deleted.Count), topic)
		rebuilds(float64(t.Rebuilt.Count), topic)
		segments(float64(t.Remote.Count), topic)
		size(float64(t.Remote.Bytes), topic)
		copyLag(float64(t.CopyLag.Count), topic)
		copyLagBytes(float64(t.CopyLag.Bytes), topic)
		deleteLag(float64(t.DeleteLag), topic)
	}
}
