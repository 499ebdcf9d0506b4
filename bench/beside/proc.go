package beside

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// PeakResidentMB is the highest resident memory that the process has had.
func (n *Node) PeakResidentMB() (float64, error) { return PeakResidentMB(n.cmd.Process.Pid) }

// ResetPeakResident makes PeakResidentMB start over from the present resident memory.
func (n *Node) ResetPeakResident() error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.cmd.Process.Pid), []byte("5"), 0)
}

// PeakResidentMB is the highest resident memory of any process. It fails once that has exited.
func PeakResidentMB(pid int) (float64, error) {
	kb, err := procField(pid, "status", "VmHWM:")
	return kb / 1024, err
}

func procField(pid int, file, label string) (float64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(data), label)
	return strconv.ParseFloat(strings.Fields(rest + " ?")[0], 64)
}
