//go:build amd64 || arm64

package real

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// actAsForeignOwner makes the kernel treat the calling thread as it treats a user on a volume that
// shows another owner. Mounting such a volume needs privileges, which a seccomp filter does not.
// fcntl refuses O_NOATIME with EPERM. openat refuses it with EEXIST, because on such a volume it
// creates the file before it fails, and a retry with O_EXCL finds that file.
func actAsForeignOwner() error {
	const load, equals = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	const hasBits, result = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const number, thirdArgument = 0, 32 // offsets in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: load, K: thirdArgument},
		{Code: hasBits, K: unix.O_NOATIME, Jf: 5},
		{Code: load, K: number},
		{Code: equals, K: unix.SYS_OPENAT, Jf: 1},
		{Code: result, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EEXIST)},
		{Code: equals, K: unix.SYS_FCNTL, Jf: 1},
		{Code: result, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: result, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	return nil
}

func TestFileIsCreatedOnAVolumeThatShowsAnotherOwner(t *testing.T) {
	name := filepath.Join(t.TempDir(), "meta.properties.tmp")
	runtime.LockOSThread() // never unlocked, so the thread and its filter end with the test
	if err := actAsForeignOwner(); err != nil {
		thorough.Lacks(t, "the kernel has no seccomp filters: %v", err)
	}
	f, err := osFS{}.Open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("version=1"), 0); err != nil {
		t.Error(err)
	}
}

func TestOwnFileHasNoAccessTimesAndKeepsItsFlags(t *testing.T) {
	f, err := openFile(filepath.Join(t.TempDir(), "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const want = unix.O_NOATIME | unix.O_APPEND
	if flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); err != nil || flags&want != want {
		t.Errorf("the flags are %#o, want O_NOATIME and O_APPEND: %v", flags, err)
	}
}

func TestBlocksAreCountedInFragments(t *testing.T) {
	for name, s := range map[string]unix.Statfs_t{
		"virtiofs":    {Bsize: 1 << 20, Frsize: 4096, Blocks: 25600, Bavail: 256},
		"no f_frsize": {Bsize: 4096, Blocks: 25600, Bavail: 256},
	} {
		if total, usable := sizesOf(&s); total != 100<<20 || usable != 1<<20 {
			t.Errorf("%s: %d bytes, of which %d are usable; want 100 MiB and 1 MiB", name, total, usable)
		}
	}
}
