package monitor

// balancer reports continuous balancing. Only the active controller's gauges differ from 0.
func (c *collector) balancer(e *exposition) {
	b := c.n.Balancer()
	if b == nil {
		return
	}
	s := b.Status()
	moves := e.family(gauge, "ottla_balancer_moves", "Moves of continuous balancing that are running or planned.", "state")
	moves(float64(s.Running), "running")
	moves(float64(s.Planned), "planned")
	e.gauge("ottla_balancer_planned_bytes", "Bytes that the balancer's planned moves will copy.", float64(s.PlannedBytes))
	ended := e.family(counter, "ottla_balancer_moves_ended_total", "Moves of the balancer that have ended under this controller.", "outcome")
	ended(float64(s.Completed), "completed")
	ended(float64(s.Cancelled), "cancelled")
}
