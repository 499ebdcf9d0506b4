package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/chaos/lab"
)

func command(words ...string) error {
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

func smallDisk(dir string) (unmount func() error, err error) { return lab.Disk(dir, 256) }

// loopDisk mounts an ext4 file system in a file, which fsfreeze can stop.
func loopDisk(dir string) (unmount func() error, err error) {
	image := dir + ".img"
	err = errors.Join(command("truncate", "--size=2G", image), command("mkfs.ext4", "-q", image), command("mount", "-o", "loop", image, dir))
	return func() error { return command("umount", dir) }, err
}

func frozenDisk(n *node) lab.Fault {
	return lab.Fault{
		Begin: func() error { return command("fsfreeze", "--freeze", n.mount) },
		End:   func() error { return command("fsfreeze", "--unfreeze", n.mount) },
	}
}

func hungLeaderDisk(c *cluster) error { return c.underLoad(c.brokers[0], frozenDisk(c.brokers[0])) }

func hungLeaderDiskWithAcksOne(c *cluster) error {
	return c.underLoad(c.brokers[0], frozenDisk(c.brokers[0]), acksOne...)
}

func hungFollowerDiskWithAcksOne(c *cluster) error {
	return c.underLoad(c.brokers[0], frozenDisk(c.brokers[1]), acksOne...)
}

func hungFollowerDisk(c *cluster) error { return c.underLoad(c.brokers[0], frozenDisk(c.brokers[1])) }

// hungControllerDisk hangs the one disk of a node that leads both the partition and the quorum.
func hungControllerDisk(c *cluster) error {
	n, err := c.activeController()
	if err != nil {
		return err
	}
	return c.underLoad(n, frozenDisk(n))
}

// fullDisks lets a producer fill all disks. The operator then deletes its topic, after restarting the
// brokers that have exited.
func fullDisks(c *cluster) error {
	const greedy = "greedy"
	if err := errors.Join(c.createTopic(topic, []int32{1}), c.createTopic(greedy, []int32{2}, "file.delete.delay.ms=0")); err != nil {
		return err
	}
	l := startLoad(producing(c.newClient()))
	filler := c.newClient(kgo.DisableIdempotentWrite())
	for err := error(nil); err == nil; {
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err = filler.ProduceSync(attempt, &kgo.Record{Topic: greedy, Value: make([]byte, 900_000)}).FirstErr()
		cancel()
	}
	filler.Close()
	exited := 0
	for _, b := range c.brokers {
		if strings.Contains(b.State(), "ended") {
			exited++
			b.End(syscall.SIGKILL)
			if err := b.Start(); err != nil {
				return err
			}
		}
	}
	c.report("brokers that exited", "", float64(exited))
	_ = eventually(faultTime, func(ctx context.Context) error { _, err := c.admin.DeleteTopic(ctx, greedy); return err })
	time.Sleep(recoveryTime)
	c.finish(l)
	if !*reopen || c.Kind.Name == "Kafka" {
		return nil
	}
	return c.reopenWithKafka(c.brokers[0], topic, func() int { return c.countWrong(topic, l.acked, nil) })
}
