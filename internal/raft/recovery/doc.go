// Package recovery lets one node continue alone after a majority of the voters is lost for good.
// The node takes the longest surviving log, and appends the records that a sole voter would write
// as leader of a new epoch. Other controllers then join as usual.
//
// Called by the recover tool, on the directories of stopped nodes. Never changes a log before
// it has made a backup.
//
// # What survives
//
// Every record that a survivor knew to be committed is in the longest surviving log, where logs
// compare by last epoch first, as in elections. The record was committed together with a record of
// its leader's epoch T. The survivor has that record, so its last epoch is at least T, and so is
// the longest log's. If the two last epochs are equal, the shorter log is a prefix of the longer.
// If the longest log's is later, its leader was elected by a majority and had all earlier committed
// records (Raft, 5.4.3). Records that only the lost nodes had are lost, and the uncommitted tail of
// the longest log becomes committed.
//
// # If a lost voter returns
//
// The new epoch is a million above the old ones, so no record of the old quorum can be mistaken for
// one of the new. A returning voter finds no majority, learns of the new epoch, truncates the
// records that only it has, and follows as an observer. If it knows those records to be committed,
// it stops with an error instead.
//
// A returning majority, or a sole voter, leads a second quorum until it hears of the new epoch, and
// whatever that quorum commits is lost. Lost voters must therefore be formatted before they start
// again.
//
// Package raft tests both cases, in simulation_recover_test.go and testdata/traces/recover*.txt.
package recovery
