package monitor

// mirrors reports the lag of the mirror partitions that this broker leads.
func (c *collector) mirrors(e *exposition) {
	if c.n.Mirrors() == nil {
		return
	}
	offsets := e.family(gauge, "ottla_mirror_lag_offsets", "Offsets of a mirror's source that this broker's leaders know of and have not committed.", "mirror")
	seconds := e.family(gauge, "ottla_mirror_lag_seconds", "Longest time since one of this broker's leaders had all records of a mirror's source.", "mirror")
	age := e.family(gauge, "ottla_mirror_group_offsets_age_seconds", "Time since this broker began its last complete pass over the offsets of the groups that it coordinates.", "mirror")
	for _, lag := range c.n.Mirrors().Lags() {
		offsets(float64(lag.Offsets), lag.Mirror)
		seconds(lag.Longest.Seconds(), lag.Mirror)
		age(lag.OffsetsAge.Seconds(), lag.Mirror)
	}
}
