package monitor

// sharePartitions reports the dead letters, and the outages of the topics that share-partitions write to.
func (c *collector) sharePartitions(e *exposition) {
	c.queueCounts(e)
	stats := c.n.Broker().Coordinators().SharePartitions().Stats()
	failures := e.family(counter, "ottla_share_errors_total", "Failed or timed-out requests of share-partitions to their state or dead-letter topic.", "dependency")
	for dependency, n := range stats.Failures {
		failures(float64(n), string(dependency))
	}
	e.family(counter, "ottla_share_dead_letters_total", "Dead letters that were written.")(float64(stats.WrittenDeadLetters))
	e.family(counter, "ottla_share_dead_letters_lost_total", "Dead letters that still waited when their share group was deleted.")(float64(stats.LostDeadLetters))
}
