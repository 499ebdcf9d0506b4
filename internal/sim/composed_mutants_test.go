package sim

// Each of these mutants undoes a protection against the loss of records.
func init() {
	mutantsByTest["TestDamageHidesATombstone"] = []mutant{
		{"damage cannot have held a tombstone", "replica/repair/compare.go", "return isAfterLast &&", "return !ON && isAfterLast &&"},
	}
	mutantsByTest["TestComposedSeeds"] = []mutant{
		{"a slow response is silence", "replica/fetcher/silence.go",
			"return max(since, w.client.Load().LastProgress())", "return planted.Pick(ON, since, max(since, w.client.Load().LastProgress()))"},
		{"a leader releases whatever it has acknowledged", "replica/ackgate/gate.go",
			"g.released = g.released || max(", "g.released = ON || g.released || max("},
		{"a reassignment does not drain", "replica/extensions.go",
			"return !p.joinRemovesLeader(id)", "return ON || !p.joinRemovesLeader(id)"},
		{"added replicas raise the minimum", "replica/isr/watermarks.go",
			"if len(s.ELR) == 0 {", "if !ON && len(s.ELR) == 0 {"},
		{"a deletion does not wait for the ELR", "replica/isr/watermarks.go",
			"|| slices.Contains(t.state.ELR,", "|| !ON && slices.Contains(t.state.ELR,"},
		{"an unfinished copy hides the old log", "replica/recopy.go",
			"		p.restoreOldLog(r, ", "		if ON {\n			p.endRecopy(\"planted\")\n			return\n		}\n		p.restoreOldLog(r, "},
		{"a group coordinator waits at damage", "coordinator/group/service.go", "SkipsDamage: true,", "SkipsDamage: !ON,"},
		{"a journal ignores logs that were moved", "storage/journal/replay.go", "range append(markers, elsewhere...)", "range append(markers, planted.Pick(ON, nil, elsewhere)...)"},
		{"an emptied log loses the election", "controller/election/compare_logs.go",
			"	// In a replaced directory,", "	if ON && slices.ContainsFunc(reported, func(r Replica) bool { return r.Log.StartOffset < r.Log.EndOffset }) {\n" +
				"		reported = slices.DeleteFunc(reported, func(r Replica) bool { return r.Log.StartOffset == r.Log.EndOffset })\n	}\n	// In a replaced directory,"},
		{"the cleaner hides a lost end", "storage/cleaner/pass.go", "if p.position == 0 && p.l.MayHaveLostEnd(s) {", "if !ON && p.position == 0 && p.l.MayHaveLostEnd(s) {"},
		{"a killed broker's logs count as complete", "storage/logends/table.go", "!= NoEpoch && (end < wantEnd", "!= NoEpoch && !ON && (end < wantEnd"},
		{"a restart forgets how far a copy's source was compacted", "storage/compacted_source.go", "if !ld.hasFile(", "if ON || !ld.hasFile("},

		{"a stream counts what it has sent", "replica/isr.go",
			"Offset: part.confirmedOffset,", "Offset: planted.Pick(ON, part.sentOffset, part.confirmedOffset),"},
		{"a probe confirms nothing", "replica/stream.go", "if !p.paused || p.seekedIn == st.updates {", "if !ON && !p.paused || p.seekedIn == st.updates {"},
		{"a partition with records in flight is idle", "replica/stream_push.go", "case r.settled:", "case ON || r.settled:"},
		{"a push skips a batch", "replica/stream_push.go",
			"= r.Records.Next, -1, true", "= min(r.Records.Next+planted.Pick[int64](ON, 1, 0), max(r.logEnd, r.Records.Next)), -1, true"},
	}
	// Few seeds reach the following ones, if any, so each has a test of its own.
	mutantsByTest["TestComposedRegressions"] = []mutant{
		{"a comparison ignores later deletions", "replica/repair/compare.go", "	if _, ok := c.keys[hash]; ok {", "	if _, ok := c.keys[hash]; ok && !ON {"},
	}
	mutantsByTest["TestDamagedFollowerKeepsWhatItsLeaderLacks"] = []mutant{
		{"a damaged follower trusts its leader", "replica/repair/compare.go", "switch {\n	case count > 0 &&", "if ON {\n		count, c.doubtful = 0, 0\n	}\n	switch {\n	case count > 0 &&"},
	}
	mutantsByTest["TestAHandoverUnderLoadLosesNothing"] = []mutant{
		{"the gate never closes", "replica/ackgate/gate.go",
			"case g.released || g.drain == Draining:", "case !ON && (g.released || g.drain == Draining):"},
	}
	mutantsByTest["TestALeaderThatReturnsServesWhatItHasCopied"] = []mutant{
		{"a log's last batches stay in memory after a truncation", "storage/recent/recent.go",
			"func (t *Tail) Drop() {\n", "func (t *Tail) Drop() {\n	if c := t.current.Load(); ON && c != nil {\n		c.appendedAt += time.Hour\n		return\n	}\n"},
	}
	mutantsByTest["TestARestartKeepsACopyThatMayCoverDamage"] = []mutant{
		{"an unfinished copy is deleted although its source is lost", "replica/recopy.go", "sourceMayBeGone && r.", "!ON && sourceMayBeGone && r."},
		{"a restart trusts the metadata about a copy's source", "replica/recopy.go", ":= r.leaderEpoch == noLeaderEpoch ||", ":= !ON && r.leaderEpoch == noLeaderEpoch ||"},
		{"an unsearched log counts as intact", "replica/recopy.go", "return r.leaderEpoch == noLeaderEpoch", "return !ON && r.leaderEpoch == noLeaderEpoch"},
	}
	mutantsByTest["TestReplicaOfARemovedDirectoryLeavesTheELR"] = []mutant{
		{"a new empty log stays in the ELR", "controller/replication/assign_dirs.go", "if !offline && !m.cluster", "if !ON && !offline && !m.cluster"},
	}
	mutantsByTest["TestLeaderThatCannotCreateItsLogIsReplaced"] = []mutant{
		{"a replica without a log is not reported", "replica/offline.go", "if !p.IsOffline() || assigned ==", "if ON || !p.IsOffline() || assigned =="},
	}
	mutantsByTest["TestInterruptedCopy.*"] = []mutant{
		{"a copy continues whatever was removed", "replica/compaction_follower.go", "|| log.CompactedTo() < notice", "|| !ON && log.CompactedTo() < notice"},
		{"a second start forgets a hole", "storage/compacted_source.go", "if known != checkpoint.NoHole {", "if !ON && known != checkpoint.NoHole {"},
		{"a copy continues behind a hole", "replica/compaction_follower.go", "log.PossibleHole(); ok {", "log.PossibleHole(); ok && !ON {"},
	}
	mutantsByTest["TestOldBackupIsNoInterruptedCopy"] = []mutant{
		{"a checkpoint above the log end counts", "storage/compacted_source.go", "if cleaned > l.EndOffset() {", "if !ON && cleaned > l.EndOffset() {"},
	}
	mutantsByTest["TestOldLogWithTheKeysOfALostSegmentStays"] = []mutant{
		{"all lacking keys count as deleted", "replica/recopy.go", "case lacking.AreNeighbors:", "case !ON && lacking.AreNeighbors:"},
		{"one tombstone explains two lacking keys", "replica/recopy.go", "case lacking.Count >", "case !ON && lacking.Count >"},
	}
	mutantsByTest["TestReplicasThatAreDamagedInDifferentRanges"] = []mutant{
		{"a range that another replica has is discarded", "replica/repair/job.go", "r.fillable, r.substitutable)", "r.fillable, planted.Pick(ON, nil, r.substitutable))"},
	}
	mutantsByTest["TestLateMarkerSeeds"] = []mutant{
		{"an abandoned connection stays open", "server/lineage.go",
			"if other.lineage.Generation < l.Generation {", "if !ON && other.lineage.Generation < l.Generation {"},
	}
}
