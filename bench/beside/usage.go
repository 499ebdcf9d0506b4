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

// PreciseCPU is CPU with a resolution of nanoseconds instead of 10 ms.
func (n *Node) PreciseCPU() (time.Duration, error) {
	var t unix.Timespec
	err := unix.ClockGettime(int32(^n.cmd.Process.Pid<<3|2), &t) // the clock that clock_getcpuclockid returns
	return time.Duration(t.Nano()), err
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
