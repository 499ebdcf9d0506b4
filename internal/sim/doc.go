// Package sim runs whole nodes under virtual time. It runs the production code on simulated
// machines with power cuts, kills and network faults, and checks the outcome against what clients
// had acknowledged.
//
// Only tests call it: its own, and those of mirror, backup, tiered and coordinator, which share
// test/support/simtest. It never sleeps or reads a real clock, so a seed always gives the
// same run, which World.Hash verifies.
//
// A World is a single node with a Workload as its client. A Cluster has several nodes, and a Storm
// injects its faults. For a World, check.go verifies these invariants:
//
//  1. An acknowledged topic survives any crash, with the same id and configs.
//  2. An acknowledged record stays at its offset after a kill, and also after a power cut if its
//     topic has flush.messages=1.
//  3. A log holds only records that were sent to its partition, undamaged and without offset gaps.
//  4. An idempotent producer's records are neither reordered nor duplicated.
//  5. A kill does not roll back a committed group offset.
//  6. A kill does not roll back a log end offset.
//
// For a Cluster, invariants.go and the tests verify these:
//
//  7. Partition metadata is consistent: the leader is in the ISR, ISR and ELR are disjoint subsets
//     of the replicas, and epochs never decrease.
//  8. One incarnation of one broker leads a partition in each leader epoch.
//  9. Every leader and every ISR member has all committed records.
//  10. Replicas agree below the high watermark.
//  11. A record that was acknowledged or read keeps its offset and value.
//  12. A producer's records appear once, in order and without gaps.
//
// The tests also verify liveness:
//
//  13. A World's node restarts within a minute from any crash state, as long as its disk works.
//  14. A minute after a Cluster's last fault, all nodes run and all ISRs are complete.
//
// The composed seeds add faults that destroy data, and verify these:
//
//  15. An acknowledged record survives as long as a replica has an intact copy. With acks=1, it may
//     also be lost by a leader change that Kafka would make too, but not without a warning.
//  16. An acknowledged deletion never returns, unless a broker's disks are lost, or its leader loses
//     records and the controller warns of the election.
//  17. After the faults, every partition and coordinator serves again, and every condition clears
//     unless data is really gone.
//  18. While every node and link works, however slowly, no broker is demoted, and moving a partition's
//     only replica fails no write.
//  19. A replica in a failed directory leaves the ISR, unless it is the last member, and does not rejoin.
//  20. A copy of a compacted log that has missed no deletion continues after any restart.
//
// The seeds that send requests without waiting verify these:
//
//  21. A connection's requests take effect as if they had been sent one at a time.
//  22. The changes that one broker forwards take effect in the order of their arrival.
//
// The seeds that strike disks while a partition has no leader verify these:
//
//  23. No broker destroys the last copy of an acknowledged record.
//  24. An emptied log is not elected while another replica has records.
//  25. If all replicas stand for election and one is whole, every acknowledged record is served.
//  26. Deleted records stay deleted if a replica that has made the deletion stands for election.
//  27. No follower sets records aside before an unclean election.
package sim
