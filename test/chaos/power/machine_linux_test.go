package power

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// machine is a node with a disk of its own.
type machine struct {
	*beside.Node
	mountPoint string
	disk       zones.Disk
}

func newMachine(mountPoint, fileSystem string) (*machine, error) {
	m := &machine{mountPoint: mountPoint}
	m.disk.Flushes = true
	m.disk.SetFsync(2 * time.Millisecond) // so that a cut often meets an fsync that has not taken effect
	const script = `mkdir "$1" && truncate -s 16G "$1.img" && mkfs."$2" -q "$1.img"`
	return m, errors.Join(run(exec.Command("sh", "-c", script, "sh", mountPoint, fileSystem)), m.mount())
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return nil
}

func (m *machine) mount() error {
	return run(exec.Command("mount", "-o", "loop,discard", m.mountPoint+".img", m.mountPoint))
}

// install has the next start run a binary. The node's settings are on its disk, so they need a flush too.
func (m *machine) install(kind *beside.Kind) error {
	return errors.Join(m.Configure(kind), run(exec.Command("sync", "--file-system", m.mountPoint)))
}

// cutPower leaves the machines with what their disks had, mounted again.
func cutPower(machines []*machine) (err error) {
	for _, m := range machines {
		err = errors.Join(err, m.loseSharedMemory())
	}
	for _, m := range machines { // first, because a node must not live to see its disk fail
		err = errors.Join(err, m.Signal(syscall.SIGKILL))
	}
	for _, m := range machines {
		err = errors.Join(err, m.shutDownFileSystem())
	}
	for _, m := range machines {
		m.End(syscall.SIGKILL)
	}
	for _, m := range machines {
		err = errors.Join(err, run(exec.Command("umount", m.mountPoint)), m.mount())
	}
	return err
}

func (m *machine) shutDownFileSystem() error {
	const goingDown, noLogFlush = 0x8004587d, 2 // XFS_IOC_GOINGDOWN, which ext4 has too
	root, err := os.Open(m.mountPoint)
	if err != nil {
		return err
	}
	defer root.Close()
	return os.NewSyscallError("shut down "+m.mountPoint, unix.IoctlSetPointerInt(int(root.Fd()), goingDown, noLogFlush))
}

var sharedFile = regexp.MustCompile(`/dev/shm/\S+`)

// loseSharedMemory removes the table by which the next process could tell that its logs are complete.
func (m *machine) loseSharedMemory() error {
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", m.Pid()))
	for _, path := range sharedFile.FindAllString(string(mappings), -1) {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// journalState is what can be seen of a journal from outside.
type journalState struct {
	blocks int64
	// starts has the first bytes of both halves. They change when a lap begins.
	starts [2][32]byte
}

// journal returns the zero state if there is no journal.
func (m *machine) journal() (s journalState) {
	const headerBytes = 4096
	f, err := os.Open(filepath.Join(m.Data, "ottla-journal"))
	if err != nil {
		return s
	}
	defer f.Close()
	var stat unix.Stat_t
	errStat := unix.Fstat(int(f.Fd()), &stat)
	_, errFirst := f.ReadAt(s.starts[0][:], headerBytes)
	_, errSecond := f.ReadAt(s.starts[1][:], headerBytes+(stat.Size-headerBytes)/2)
	if errors.Join(errStat, errFirst, errSecond) != nil {
		return journalState{}
	}
	s.blocks = stat.Blocks
	return s
}
