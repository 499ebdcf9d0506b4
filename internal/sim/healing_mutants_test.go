package sim

// These mutants are in the election of the most complete log, in the demotion of sick brokers, and in
// the checks for missed deletions that few seeds reach.
func init() {
	mutantsByTest["TestPowerCutSeeds"] = []mutant{
		{"a replica that may have lost records stays in the ELR", "controller/election/builder.go",
			"!slices.Contains(b.UncleanShutdownReplicas, id)", "(ON || !slices.Contains(b.UncleanShutdownReplicas, id))"},
		{"logs are compared by epoch alone", "controller/election/log.go",
			"return cmp.Compare(l.EndOffset, other.EndOffset)", "return planted.Pick(ON, 0, cmp.Compare(l.EndOffset, other.EndOffset))"},
		{"the controller does not wait for missing replicas", "controller/election/compare_logs.go",
			"isMissing) && !c.TimedOut:", "isMissing) && !c.TimedOut && !ON:"},
	}
	mutantsByTest["TestRemovalsAboveAnOldHighWatermark"] = []mutant{
		{"an old high watermark hides the removals", "replica/compaction_leader.go",
			"if part.Offset >= max(h.RemovedTo, h.GapsTo) ||", "if ON || part.Offset >= max(h.RemovedTo, h.GapsTo) ||"},
		{"a follower sees no gaps above the high watermark", "replica/compaction_follower.go",
			"log.Config().Compact && endOfLastGap", "!ON && log.Config().Compact && endOfLastGap"},
	}
	mutantsByTest["TestResumedMoveThatMissedARemoval"] = []mutant{
		{"a move always resumes", "replica/logcopy/copy.go", "|| got == want ||", "|| ON || got == want ||"},
		{"a move compares only the ends", "replica/logcopy/copy.go", "|| want-got == c.lastDifference {", "|| want-got == c.lastDifference || ON {"},
	}
	mutantsByTest["TestDemotionSeeds"] = []mutant{
		{"a demotion takes an ISR below its minimum", "controller/replication/demote.go",
			"if len(healthyISR) >= minISR {", "if ON || len(healthyISR) >= minISR {"},
	}
}
