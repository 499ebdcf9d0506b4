package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// onFileSystem gives the leader a loop device of its own.
func onFileSystem(kind string) func(*cluster) error {
	return func(c *cluster) error {
		dir := filepath.Join(memoryDir, "disk")
		c.members[leader].Dir = dir
		c.untilTrialEnds.atEnd(func() { _ = exec.Command("umount", "--lazy", dir).Run() })
		const script = `truncate -s 6G "$1.img" && mkfs."$2" -q "$1.img" && mkdir "$1" && mount -o loop "$1.img" "$1"`
		if output, err := exec.Command("sh", "-c", script, "sh", dir, kind).CombinedOutput(); err != nil {
			return fmt.Errorf("make a disk with %s: %w: %s", kind, err, output)
		}
		return nil
	}
}

// replay has each consumer read its own batch again and again. The batches leave the page cache long before
// the disk has served all consumers.
func replay(ctx context.Context, c *cluster) error {
	const consumers, batchBytes = 200, 1_000_000
	const diskBytesPerSecond = 40_000_000
	topic := beside.Topic{Name: "replay", On: [][]int32{alone}}
	if err := c.createFilled(ctx, topic, consumers, beside.RecordBatch(1, batchBytes)); err != nil {
		return err
	}
	segment := filepath.Join(c.node(leader).Data, "replay-0", "00000000000000000000.log")
	if err := errors.Join(exec.Command("sync", segment).Run(), beside.Evict(segment), c.limitReads(diskBytesPerSecond)); err != nil {
		return err
	}
	c.untilTroubleEnds.repeat(100*time.Millisecond, func(context.Context) error { return beside.Evict(segment) })
	return c.startFetching(ctx, "replay", consumers, fetchRequest("replay", 1, 0))
}

// limitReads limits the leader's reads from its disk until the trouble ends, with a cgroup of version 1 or 2.
func (c *cluster) limitReads(bytesPerSecond int) error {
	var stat unix.Stat_t
	if err := unix.Stat(c.node(leader).Data, &stat); err != nil {
		return err
	}
	device := fmt.Sprintf("%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev)))
	root, file := "/sys/fs/cgroup/blkio", "blkio.throttle.read_bps_device"
	format, unlimited := "%s %s", "0"
	if _, err := os.Stat(root); err != nil {
		root, file = "/sys/fs/cgroup", "io.max"
		format, unlimited = "%s rbps=%s", "max"
		if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+io"), 0); err != nil {
			return fmt.Errorf("enable the io controller of cgroup v2, for which a container needs --cgroupns=host: %w", err)
		}
	}
	group, err := os.MkdirTemp(root, "ottla-grid")
	if err != nil {
		return fmt.Errorf("make a cgroup for a slow disk: %w", err)
	}
	limit := func(rate string) error {
		return os.WriteFile(filepath.Join(group, file), fmt.Appendf(nil, format, device, rate), 0)
	}
	c.untilTroubleEnds.atEnd(func() { _ = limit(unlimited) })
	c.untilTrialEnds.atEnd(func() { _ = os.Remove(group) })
	errLimit := limit(strconv.Itoa(bytesPerSecond))
	return errors.Join(errLimit, os.WriteFile(filepath.Join(group, "cgroup.procs"), fmt.Append(nil, c.node(leader).Pid()), 0))
}
