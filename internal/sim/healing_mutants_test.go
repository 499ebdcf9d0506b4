package sim

// These mutants are in the election of the most complete log, and in the demotion of sick brokers.
func init() {
	mutantsByTest["TestPowerCutSeeds"] = []mutant{
		{"a replica that may have lost records stays in the ELR", "controller/election/builder.go",
			"!slices.Contains(b.UncleanShutdownReplicas, id)", "(ON || !slices.Contains(b.UncleanShutdownReplicas, id))"},
		{"logs are compared by epoch alone", "controller/election/compare_logs.go",
			"return cmp.Compare(l.EndOffset, other.EndOffset)", "return planted.Pick(ON, 0, cmp.Compare(l.EndOffset, other.EndOffset))"},
		{"the controller does not wait for missing replicas", "controller/election/compare_logs.go",
			"isMissing) && !c.TimedOut:", "isMissing) && !c.TimedOut && !ON:"},
	}
	mutantsByTest["TestDemotionSeeds"] = []mutant{
		{"a demotion takes an ISR below its minimum", "controller/replication/demote.go",
			"if len(healthyISR) >= minISR {", "if ON || len(healthyISR) >= minISR {"},
	}
}
