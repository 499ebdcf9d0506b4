package beside

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// TotalCPU is the CPU time of all the nodes.
func TotalCPU(nodes []*Node) (sum time.Duration, err error) {
	for _, n := range nodes {
		d, err := n.CPU()
		if err != nil {
			return 0, err
		}
		sum += d
	}
	return sum, nil
}

// AwaitQuiet waits until the nodes use less than a tenth of a core, for at most two minutes, and
// until the disk has written what it was given.
func AwaitQuiet(nodes []*Node) error {
	for range 120 {
		before, err1 := TotalCPU(nodes)
		time.Sleep(time.Second) // the sampling interval
		after, err2 := TotalCPU(nodes)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if after-before < 100*time.Millisecond {
			break
		}
	}
	unix.Sync()
	return nil
}
