// Package power cuts the power of the three nodes of ottla init while clients work, and looks for what was
// acknowledged and is lost, or was aborted and shows. The previous release must open the same disks.
//
//	OTTLA_EARLIER=OLD/ottla go test -count=1 -tags thorough -timeout 30m -v ./test/chaos/power
//
// Each node has a loop device with XFS or ext4, whose fsyncs take 2 ms. A cut kills the process, and at once
// shuts the file system down without a flush. That discards the page cache and the file system's uncommitted
// changes, and the node's shared memory goes too. It does not model a disk's own cache, or a torn sector.
//
// It needs root, mkfs.xfs, mkfs.ext4 and 8 GB of memory. -seed draws other nodes and delays. With
// -no-fsyncs, the test must fail.
package power
