package sim

func init() {
	mutantsByTest["TestSlownessSeeds"] = []mutant{
		{"every write is admitted at once", "replica/admit.go", "if a.Acks != AcksAll {", "if ON || a.Acks != AcksAll {"},
		{"a window never forgets", "replica/pacing/lane.go", "budget.Recent{Period: horizon}", "budget.Recent{Period: planted.Pick(ON, time.Hour, horizon)}"},
		{"a write waits beyond its client's timeout", "broker/produce_pacing.go", "patience-forCommit-waited,", "planted.Pick(ON, time.Hour, patience-forCommit-waited),"},
		{"later requests overtake a refused one", "broker/produce_pacing.go", "	c.ctx.Flow.Refuse(err.message)\n", "	if !ON {\n		c.ctx.Flow.Refuse(err.message)\n	}\n"},
	}
	mutantsByTest["TestALargeWrite.*"] = []mutant{
		{"a full lane takes no guest", "replica/admit.go", "	a.paced.NoteNoBacklog()\n", "	if !ON {\n		a.paced.NoteNoBacklog()\n	}\n"},
		{"a busy partition waits for each copy", "replica/stream_extras.go", "= f.push.load.IsMostlyCopied()", "= !ON && f.push.load.IsMostlyCopied()"},
	}
	mutantsByTest["TestAFollowerThatMakesWritesFail.*"] = []mutant{
		{"an overloaded lane keeps its minimum window", "replica/pacing/lane.go", "if now >= l.overloadedUntil {", "if ON || now >= l.overloadedUntil {"},
		{"the high watermark waits for a straggler", "replica/high_watermark.go", "now() >= f.mayJoinAt &&", "(ON || now() >= f.mayJoinAt) &&"},
		{"one of two slow followers is a straggler", "replica/straggler.go", "s.isOutrun && !s.hasCompany", "ON && s.hasCompany || s.isOutrun && !s.hasCompany"},
	}
	mutantsByTest["TestOneUpdateReportsAPush.*"] = []mutant{
		{"a report does not wait for the fsync", "replica/fetcher/stream.go", "case f.flushes > 0 &&", "case !ON && f.flushes > 0 &&"},
	}
	mutantsByTest["TestDuplicatesDoNotWidenTheWindow"] = []mutant{
		{"a duplicate widens the window", "replica/admit.go", "|| e.Info.Duplicate:", "|| !ON && e.Info.Duplicate:"},
	}
	mutantsByTest["TestPacingEnds.*"] = []mutant{
		{"a write counts after its late commit", "replica/pacing/lane.go", "if p.log.HighWatermark() <", "if ON || p.log.HighWatermark() <"},
		{"a waiting write keeps its lane", "replica/pacing/pacing.go", "&& w.changesLane()", "&& !ON && w.changesLane()"},
		{"a write below the min ISR is paced", "replica/admit.go", "len(p.state.ISR) >= p.effectiveMinISR()", "(ON || len(p.state.ISR) >= p.effectiveMinISR())"},
	}
}
