// Package recovery lets one node continue alone after a majority of the voters is lost for good.
// The node takes the most up-to-date surviving log, and appends the records that a sole voter would write
// as leader of a new epoch. Other controllers then join as usual.
//
// Called by the recover tool, on the directories of stopped nodes. Never changes a log before
// it has made a backup.
//
// # What survives
//
// A survivor is a node whose metadata directory still exists. The log is chosen as in an
// election: by last epoch first, and then by end offset. The chosen log holds every record that any
// survivor knew to be committed, for this reason:
//
// Suppose that the survivor learned of the commit from the leader of epoch T. A leader commits
// records only together with a record of its own epoch, so the survivor's log has a record of epoch
// T. The last epochs of the survivor's log and of the chosen log are therefore at least T. If
// these two epochs are equal, the shorter log is a prefix of the longer. If the chosen log's epoch
// is later, the leader of that epoch was elected by a majority and had all earlier committed
// records (Raft, 5.4.3).
//
// Records that only the lost nodes had are lost, and the uncommitted tail of the chosen log
// becomes committed.
//
// # If a lost voter returns
//
// The new epoch is a million above the old ones, so no record of the old quorum can be mistaken for
// one of the new. A returning voter finds no majority, learns of the new epoch, truncates the
// records that only it has, and follows as an observer. If a snapshot holds those records, or it has
// seen them commit since its start, it stops with an error instead.
//
// A returning majority, or a sole voter, leads a second quorum until it hears of the new epoch, and
// whatever that quorum commits is lost. Lost voters must therefore be formatted before they start
// again.
//
// Package raft tests both cases, in simulation_recover_test.go and testdata/traces/recover*.txt.
package recovery
