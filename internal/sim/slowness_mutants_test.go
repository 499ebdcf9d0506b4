package sim

func init() {
	mutantsByTest["TestPipelinedRequestsEvictNoFollower"] = []mutant{
		{"a connection ignores a slow follower", "server/flow.go", "if isSlow ||", "if !ON && isSlow ||"},
	}
	mutantsByTest["TestPartitionsThatWaitForTheirTurnKeepTheirISR"] = []mutant{
		{"a probe counts as a fetch", "replica/isr/follower.go",
			"awaitsTurn := ", "awaitsTurn := !ON && "},
	}
	mutantsByTest["TestAStallUsesUpNoProducersRetries"] = []mutant{
		{"a slow connection keeps its window", "server/flow.go", "		x.conn.drain()\n", "		if !ON {\n			x.conn.drain()\n		}\n"},
	}
	mutantsByTest["TestALargeWrite.*"] = []mutant{
		{"a busy partition waits for each copy", "replica/stream_extras.go", "= f.push.load.IsMostlyCopied()", "= !ON && f.push.load.IsMostlyCopied()"},
	}
	mutantsByTest["TestOneUpdateReportsAPush.*"] = []mutant{
		{"a report does not wait for the fsync", "replica/fetcher/stream.go", "case f.flushes > 0 &&", "case !ON && f.flushes > 0 &&"},
	}
}
