package logs

import (
	"cmp"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// callsOfSet returns the system calls that SystemCallFilter allows for one of systemd's sets.
func callsOfSet(t *testing.T, set string) (names []string) {
	out, err := exec.Command("systemd-analyze", "syscall-filter", set).Output()
	if err != nil {
		thorough.Lacks(t, "systemd-analyze is needed: %v", err)
	}
	for _, m := range regexp.MustCompile(`(?m)^ +([@\w-]+)$`).FindAllStringSubmatch(string(out), -1) {
		if strings.HasPrefix(m[1], "@") {
			names = append(names, callsOfSet(t, m[1])...)
		} else {
			names = append(names, m[1])
		}
	}
	return names
}

// The source also shows the calls that only a busy or failing disk causes.
func TestSourceMakesOnlyTheCallsOfASystemService(t *testing.T) {
	allowed := append(callsOfSet(t, "@system-service"), "errno", "handle", "signal", "syscall", "syscall6", "rawsyscall", "rawsyscall6") // these name no call
	wrappers := map[string]string{
		"FcntlFlock": "fcntl", "FcntlInt": "fcntl", "IoctlGetInt": "ioctl", "Pread": "pread64", "SendmsgBuffers": "sendmsg",
		"GetsockoptInt": "getsockopt", "GetsockoptTCPInfo": "getsockopt", "GetsockoptICMPv6Filter": "getsockopt", "SetsockoptInt": "setsockopt",
	}
	call, seen := regexp.MustCompile(`\b(?:unix|syscall)\.(?:SYS_(\w+)|(\w+)\()`), 0
	err := filepath.WalkDir("../../internal", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_windows.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range call.FindAllStringSubmatch(string(text), -1) {
			seen++
			name := strings.ToLower(cmp.Or(m[1], wrappers[m[2]], m[2]))
			if !slices.Contains(allowed, name) {
				t.Errorf("%s calls %s, which @system-service lacks; if that only wraps an allowed call, list it in this test", path, name)
			}
		}
		return err
	})
	if err != nil || seen == 0 {
		t.Fatalf("found %d calls: %v", seen, err)
	}
}

// A running node also makes the calls of Go's runtime and of the libraries.
func TestNodeRunsAsASystemService(t *testing.T) {
	t.Parallel()
	n := servertest.New(t, "ottla.http.listener=127.0.0.1:0")
	n.Format(t)
	confineThread(t, callsOfSet(t, "@system-service"))
	server := n.Start(t)
	tool(t, "topics --create --topic orders --config segment.bytes=1048576 --bootstrap-server "+n.Bootstrap)
	producer := newClient(t, n.Bootstrap, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 4 {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	server.Kill()
	server = n.Start(t)
	tool(t, "console-consumer --topic orders --from-beginning --max-messages 4 --bootstrap-server "+n.Bootstrap)
	tool(t, "topics --delete --topic orders --bootstrap-server "+n.Bootstrap)
	if !server.Running() {
		t.Fatal("the node has exited")
	}
	server.Stop(t)
}

// confineThread makes any other system call kill a process that the calling goroutine starts.
func confineThread(t *testing.T, allowed []string) {
	dir := servertest.Run(t, "", "go", "list", "-f", "{{.Dir}}", "golang.org/x/sys/unix")
	table, err := os.ReadFile(filepath.Join(strings.TrimSpace(dir), "zsysnum_linux_"+runtime.GOARCH+".go"))
	if err != nil {
		t.Fatal(err)
	}
	allowed = append(allowed, "fstatat")                                         // Go's name for newfstatat on arm64
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the call's number
	for _, m := range regexp.MustCompile(`SYS_(\w+) += (\d+)`).FindAllStringSubmatch(string(table), -1) {
		if slices.Contains(allowed, strings.ToLower(m[1])) {
			number, _ := strconv.Atoi(m[2]) // it has only digits
			filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jf: 1},
				unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
		}
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_KILL_PROCESS})
	runtime.LockOSThread() // for good, so that the thread ends with the test
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		thorough.Lacks(t, "the kernel has no seccomp filters: %v", errno)
	}
}
