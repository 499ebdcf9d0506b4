// Package share is the share coordinator (KIP-932). For each share group and partition it stores, in
// __share_group_state, the start offset and the delivery state of the records after it. It also
// holds the client with which brokers reach that state (client.go), and has leaders write the dead letters that wait in it (letters.go).
//
// Called by server (one handler per API), by the image publisher, by the group coordinator and by
// partition leaders, from any goroutine.
//
// Never accepts a write from an older leader epoch or state epoch. Never prunes the log past the
// latest committed snapshot of any key: the topic is not compacted.
//
// While a partition of __share_group_state has records of an unknown type, it is not pruned at all.
package share
