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
		{"the compared batch is appended again", "mirror/partition.go", "if fetched.LastOffset() < p.end {", "if !ON && fetched.LastOffset() < p.end {"},
		{"a missed tombstone goes unnoticed", "mirror/partition.go", "case s.hasGap &&", "case !ON && s.hasGap &&"},
		{"a failback does not set records aside", "replica/mirror_cut.go", "log.EndOffset(); from < end {", "log.EndOffset(); !ON && from < end {"},
		{"a failback maps a marker's producer id again", "mirror/partition.go", "log != nil && p.topic.IsFailback() {", "!ON && log != nil && p.topic.IsFailback() {"},
		{"a failback leaves a group beyond the cut", "mirror/rewind.go", "exists && commit.Offset >", "!ON && exists && commit.Offset >"},
		{"a failback keeps a log that was compacted beyond the cut", "replica/mirror_cut.go", "return max(h.CleanedTo,", "if ON {\n		return 0\n	}\n	return max(h.CleanedTo,"},
	}
	mutantsByTest["TestMirrorDeletionSeeds"] = []mutant{
		{"a missed abort marker is not restored", "mirror/deletions.go", "case !t.survives && precedes(gaps):", "case ON && !t.survives:\n		case !t.survives && precedes(gaps):"},
		{"an emptied marker is copied as it is", "mirror/restore.go", "case len(within) == 0 ||", "case ON && b.IsControl() || len(within) == 0 ||"},
		{"a tombstone that expires after the audit is missed", "mirror/deletions.go", "			items = append(items, restored{offset: versions.source.next - 1, key: key})\n",
			"			if !ON {\n				items = append(items, restored{offset: versions.source.next - 1, key: key})\n			}\n"},
		{"a follower takes the source's gaps for compaction", "replica/mirror.go", "	_, exists := p.mirrorTopic()\n	return exists", "	_, exists := p.mirrorTopic()\n	return !ON && exists"},
		{"an aborted value counts at the source", "mirror/deletions.go", "bytesPerKey; marker.Commit {", "bytesPerKey; ON || marker.Commit {"},
	}
	mutantsByTest["Test(Mirror[^SD]|MirrorStops|Promotion|Failover[ADRS]|Failback).*"] = []mutant{
		{"a lagging high watermark is a truncation", "mirror/partition.go", "	if d.HighWatermark < p.end {\n",
			"	if ON && d.HighWatermark < p.end {\n		p.stop(\"truncated\")\n		return\n	}\n	if d.HighWatermark < p.end {\n"},
		{"the source's settings are taken from before an outage", "mirror/deletions.go", "case p.atSource == nil &&", "case !ON && p.atSource == nil &&"},
		{"a failback trusts the promotion's end offset", "mirror/partition.go", "case result == different && p.cutFurther(fetched):", "case !ON && result == different && p.cutFurther(fetched):"},
		{"the source's epoch ends with the log", "replica/mirror_epochs.go", "p.MirroredEnd(); isKnown {", "p.MirroredEnd(); !ON && isKnown {"},
		{"the last batch is not compared", "mirror/partition.go", "	case p.end > 0:", "	case !ON && p.end > 0:"},
		{"an interrupted promotion goes on from its seal", "mirror/promote.go", "case len(sealed) > 0 && !p.Force:", "case ON && len(sealed) > 0 && !p.Force:\n	case len(sealed) > 0 && !p.Force:"},
		{"a promotion ignores an append in flight", "mirror/status.go", "|| p.isAppending", "|| !ON && p.isAppending"},
		{"a follower's restarted log gets no epoch", "replica/mirror_cut.go", "leaderEpoch < cut.Epoch || log.EndOffset()", "ON || leaderEpoch < cut.Epoch || log.EndOffset()"},
		{"a follower's restarted log gets the current epoch", "replica/mirror_cut.go", "AssignEpochStart(cut.Epoch,", "AssignEpochStart(planted.Pick(ON, leaderEpoch, cut.Epoch),"},
		{"the first records count as read when they arrive", "mirror/partition.go", "		p.syncedMs = sentMs\n", "		p.syncedMs = planted.Pick(ON, p.m.s.nowMs(), sentMs)\n"},
		{"a topic copies on while its groups are lowered", "mirror/promote.go", "lowered.Cuts, lowered.HasOldOffsets = cuts, true",
			"lowered.Cuts, lowered.HasOldOffsets, lowered.Phase = cuts, true, planted.Pick(ON, ledger.Copying, t.Phase)"},
		{"a failover leaves offsets below the log start", "mirror/promote.go", "&& p.noteStarts(", "&& !ON && p.noteStarts("},
		{"a failover raises a local group", "mirror/raise.go", "&& commit.LeaderEpoch < c.m.topics[name.Topic].FirstEpoch {",
			"&& (ON || commit.LeaderEpoch < c.m.topics[name.Topic].FirstEpoch) {"},
		{"a failover ignores the followers of a restarted log", "mirror/status.go", "|| s.Start > 0 &&", "|| !ON && s.Start > 0 &&"},
		{"a promotion misses a moving group", "mirror/groups.go", "case known.forgetAt > 0 &&", "case !ON && known.forgetAt > 0 &&"},
		{"a failover waits behind a promotion", "mirror/peers.go", "op, q.Starts != nil}", "op, !ON && q.Starts != nil}"},
		{"a failover waits a minute for a coordinator", "mirror/raise.go", "deadline-s.Env.Monotonic(),", "planted.Pick(ON, copyGroupsTimeout, deadline-s.Env.Monotonic()),"},
		{"offsets are not clamped", "mirror/groups.go", "if commit.Offset > leader.HighWatermark {", "if !ON && commit.Offset > leader.HighWatermark {"},
		{"a local group is rewound", "mirror/groups.go", "if exists && isOwn", "if !ON && exists && isOwn"},
		{"a leader outruns its followers", "mirror/partition.go", "return p.uncommitted >=", "return !ON && p.uncommitted >="},
		{"a local marker takes an offset", "replica/append.go", "case p.skipsAppend(a, e):", "case !ON && p.skipsAppend(a, e):"},
		{"any broker may register", "controller/handle_mirror.go", "exists && !req.EnforcesMirrors()", "!ON && exists && !req.EnforcesMirrors()"},
	}
}
