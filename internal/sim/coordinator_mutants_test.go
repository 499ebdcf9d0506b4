package sim

// Bugs planted in the coordinators, by the workload that has to find them.
var (
	transactionMutants = []mutant{
		{"a coordinator responds before its records are committed", "coordinator/shard.go", "== 0 && sh.committed >= sh.written {", "== 0 && (ON || sh.committed >= sh.written) {"},
		{"a new coordinator does not write markers again", "coordinator/txn/shard.go", "t.status.ending() }) {\n", "t.status.ending() }) {\nif t := s.transactions[id]; ON {\nt.partitions = nil\ns.transactions[id] = t\n}\n"},
		{"a marker that failed counts as written", "coordinator/txn/markers.go", "if results.of(p) == nil {", "if ON || results.of(p) == nil {"},
		{"fencing commits the open transaction", "coordinator/txn/transitions.go", "		return t.prepare(in, false, version2)", "		return t.prepare(in, ON, version2)"},
		{"the coordinator does not check the producer epoch", "coordinator/txn/transitions.go", "case p.Epoch != t.producer.Epoch:", "case !ON && p.Epoch != t.producer.Epoch:"},
		{"a commit succeeds after the transaction was aborted", "coordinator/txn/transitions.go", "|| t.status.committed() != commit:", "|| !ON && t.status.committed() != commit:"},
		{"transactions do not time out", "coordinator/txn/transaction.go", "return t.status == ongoing &&", "return !ON && t.status == ongoing &&"},
		{"a leader appends although the verification failed", "broker/produce_transactional.go", "= produceError(client, err)", "= planted.Pick(ON, nil, produceError(client, err))"},
		{"aborted offsets take effect", "coordinator/group/offsets.go", "if !commit {", "if !ON && !commit {"},
		{"a marker is acknowledged by the leader alone", "broker/handle_write_txn_markers.go", "replica.AcksAll,", "planted.Pick(ON, replica.AcksLeader, replica.AcksAll),"},
	}
	consumerGroupMutants = []mutant{
		{"a partition is assigned before it is released", "coordinator/group/membership/reconcile.go", "return g.Blocked(m, u)", "return !ON && g.Blocked(m, u)"},
		{"any heartbeat confirms a revocation", "coordinator/group/membership/reconcile.go", "case mayOwn(owned, m.Revoking):", "case !ON && mayOwn(owned, m.Revoking):"},
		{"a new coordinator starts no sessions", "coordinator/group/shard.go", "			g.Loaded()\n", "if !ON {\ng.Loaded()\n}\n"},
		{"an old epoch may commit for any partition", "coordinator/group/membership/session.go", "!ok || c.Epoch < held[i].Epoch {", "!ON && (!ok || c.Epoch < held[i].Epoch) {"},
	}
	streamsGroupMutants = []mutant{
		{"two members of a process share a task", "coordinator/group/membership/reconcile.go", `|| m.Process != "" &&`, `|| !ON && m.Process != "" &&`},
		{"tasks in a lost response are not sent again", "coordinator/group/streams/heartbeat.go", "|| owned != nil &&", "|| !ON && owned != nil &&"},
	}
	shareGroupMutants = []mutant{
		{"an acknowledgement is confirmed before it is stored", "coordinator/sharepartition/acknowledge.go", "	p.save(done)\n", "if ON {\ndone(nil)\ndone = nil\n}\np.save(done)\n"},
		{"a new leader skips records that were in flight", "coordinator/sharepartition/window.go", "w.extend(b.FirstOffset, delivery{})", "w.extend(b.FirstOffset, planted.Pick(ON, d, delivery{}))"},
		{"acquisition locks never expire", "coordinator/sharepartition/partition.go", "	p.expireAt(deadline)\n", "if !ON {\np.expireAt(deadline)\n}\n"},
		{"an update replaces the stored batches", "coordinator/share/shard.go", "slices.Concat(e.StateBatches, convert", "slices.Concat(planted.Pick(ON, nil, e.StateBatches), convert"},
	}
)
