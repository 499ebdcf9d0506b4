package sim

func init() {
	mutantsByTest["TestMirrorSeeds"] = []mutant{
		{"producer ids stay the source's", "mirror/batches.go", "return step + id%", "return planted.Pick(ON, 0, step) + id%"},
		{"a failover leaves transactions open", "mirror/partition.go", "if p.isSettled || p.topic.Phase", "if ON || p.isSettled || p.topic.Phase"},
		{"batches keep the source's leader epochs", "replica/mirror.go", "SetLeaderEpoch(leaderEpoch)",
			"SetLeaderEpoch(planted.Pick(ON, record.Batch(rest).LeaderEpoch(), leaderEpoch))"},
		{"a promotion does not wait for the lag", "mirror/promote.go", "		if p.ends = ends; err != nil ||", "		if p.ends = ends; ON || err != nil ||"},
		{"a promotion does not copy the offsets", "mirror/groups.go", "	case offsets != nil && len(c.result.Epochs) == 0:",
			"	case ON, offsets != nil && len(c.result.Epochs) == 0:"},
		{"a lagging high watermark is a truncation", "mirror/partition.go", "	if d.HighWatermark < p.end {\n",
			"	if ON && d.HighWatermark < p.end {\n		p.stop(\"truncated\")\n		return\n	}\n	if d.HighWatermark < p.end {\n"},
		{"the compared batch is appended again", "mirror/partition.go", "if fetched.LastOffset() < p.end {", "if !ON && fetched.LastOffset() < p.end {"},
	}
	mutantsByTest["Test(Mirror[^S]|MirrorStops|Promotion|FailoverAborts).*"] = []mutant{
		{"the last batch is not compared", "mirror/partition.go", "	case p.end > log.StartOffset():", "	case !ON && p.end > log.StartOffset():"},
		{"a missed tombstone goes unnoticed", "mirror/partition.go", "case s.hasGap &&", "case !ON && s.hasGap &&"},
		{"offsets are not clamped", "mirror/groups.go", "if commit.Offset > leader.HighWatermark {", "if !ON && commit.Offset > leader.HighWatermark {"},
		{"a local group is rewound", "mirror/groups.go", "if exists && (local", "if !ON && exists && (local"},
		{"a leader outruns its followers", "mirror/partition.go", "return p.uncommitted >=", "return !ON && p.uncommitted >="},
		{"a local marker takes an offset", "replica/append.go", "case p.skipsAppend(a, e):", "case !ON && p.skipsAppend(a, e):"},
		{"any broker may register", "controller/handle_mirror.go", "exists && !req.EnforcesMirrors()", "!ON && exists && !req.EnforcesMirrors()"},
	}
}
