package beside

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// PeakResidentMB is the highest resident memory that the process has had.
func (n *Node) PeakResidentMB() (float64, error) {
	kb, err := n.procField("status", "VmHWM:")
	return kb / 1024, err
}

// DiskReadMB is how much the process has read from disks, not counting the page cache.
func (n *Node) DiskReadMB() (float64, error) {
	bytes, err := n.procField("io", "\nread_bytes:")
	return bytes / (1 << 20), err
}

func (n *Node) procField(file, label string) (float64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.cmd.Process.Pid, file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), label)
	return strconv.ParseFloat(strings.Fields(rest + " ?")[0], 64)
}
