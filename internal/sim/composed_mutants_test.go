package sim

// Each of these mutants undoes a protection against the loss of records.
func init() {
	mutantsByTest["TestComposedSeeds"] = []mutant{
		{"a slow response is silence", "replica/fetcher/silence.go",
			"return max(since, w.client.Load().LastProgress())", "return planted.Pick(ON, since, max(since, w.client.Load().LastProgress()))"},
		{"a leader releases whatever it has acknowledged", "replica/ack_gate.go",
			"g.released = g.released || max(", "g.released = ON || g.released || max("},
		{"a released leader goes on acknowledging", "replica/ack_gate.go",
			"case g.released || g.drain == draining:", "case !ON && g.released || g.drain == draining:"},
		{"a reassignment does not drain", "replica/isr.go", "|| p.joinRemovesLeader(id) &&", "|| !ON && p.joinRemovesLeader(id) &&"},
		{"added replicas raise the minimum", "replica/high_watermark.go", "if len(p.state.ELR) == 0 {", "if !ON && len(p.state.ELR) == 0 {"},
		{"a deletion does not wait for the ELR", "replica/high_watermark.go",
			"|| slices.Contains(p.state.ELR, f.id))", "|| !ON && slices.Contains(p.state.ELR, f.id))"},
	}
	mutantsByTest["TestLateMarkerSeeds"] = []mutant{
		{"an abandoned connection stays open", "server/lineage.go",
			"if other.lineage.Generation < l.Generation {", "if !ON && other.lineage.Generation < l.Generation {"},
	}
}
