package real

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// cachedBehindAStalledDisk returns a file that is in the page cache, while no read of its disk can begin.
func cachedBehindAStalledDisk(t *testing.T, e *Env) *osFile {
	t.Helper()
	f := limitedFile(t, e, t.TempDir())
	if !supportsProbe(f.fd) {
		thorough.Lacks(t, "the temporary directory is not on ext4, XFS or Btrfs")
	}
	f.disk.canProbe.Store(true)
	if _, err := f.File.WriteAt(make([]byte, 1<<20), 0); err != nil { // not through f, which would count it as fresh
		t.Fatal(err)
	}
	takeAll(f.disk.reads)
	takeAll(f.disk.consumerReads)
	return f
}

func TestCachedBytesAreReadWhileTheDiskIsStalled(t *testing.T) {
	f := cachedBehindAStalledDisk(t, New(Options{}))
	for class := range f.byClass {
		n, err := f.byClass[class].ReadAt(make([]byte, 128<<10), 1<<20-5000)
		if n != 5000 || !errors.Is(err, io.EOF) {
			t.Errorf("class %d has read %d of the last 5000 bytes: %v", class, n, err)
		}
	}
	if f.IsDiskContended() {
		t.Error("reads of the page cache make consumers yield")
	}
}

func TestCachedRegionsAreSentWhileTheDiskIsStalled(t *testing.T) {
	for _, size := range []int64{100, 1 << 20} { // copied, as with TLS, and with sendfile
		e := New(Options{})
		part := env.Part{File: cachedBehindAStalledDisk(t, e).WithClass(env.ConsumerRead), Length: size}
		server, client := fileSender{newEcho(), part, make(chan struct{}, 1), make(chan struct{}, 1)}, collect{newEcho()}
		c := e.Net().Dial(listen(t, e, env.ListenOptions{}, server).Addr(), env.DialOptions{}, client)
		c.Send(env.Outgoing{})
		if got := <-client.got; int64(len(got)) != size {
			t.Errorf("the response has %d bytes, want %d", len(got), size)
		}
		c.Close()
	}
}

func TestProbeDuringAppends(t *testing.T) {
	t.Run("temporary directory", func(t *testing.T) { probeDuringAppends(t, t.TempDir()) })
	for _, kind := range []string{"xfs", "ext4"} {
		t.Run(kind, func(t *testing.T) {
			thorough.Only(t)
			probeDuringAppends(t, mountNew(t, kind))
		})
	}
}

func probeDuringAppends(t *testing.T, dir string) {
	const appendBytes, appends = 256 << 10, 256
	f := limitedFile(t, New(Options{}), dir)
	if !supportsProbe(f.fd) {
		thorough.Lacks(t, "the directory is not on ext4, XFS or Btrfs")
	}
	f.disk.canProbe.Store(true)
	if _, err := f.WriteAt(make([]byte, 1<<20), 0); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		var err error
		b := make([]byte, appendBytes)
		for at := int64(1 << 20); at < appends*appendBytes && err == nil; at += appendBytes {
			f.Reserve(at, at+appendBytes)
			_, err = f.WriteAt(b, at)
		}
		done <- err
	}()
	probes, misses := 0, 0
	for ; len(done) == 0; probes++ {
		if !f.isCached(0, 1<<20) {
			misses++
		}
	}
	if err := <-done; err != nil || misses > 0 {
		t.Errorf("%d of %d probes have missed cached bytes; the appends have ended with %v", misses, probes, err)
	}
	if err := errors.Join(f.Sync(), unix.Fadvise(f.fd, 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	if f.isCached(16<<20, maxProbeBytes) {
		t.Error("evicted bytes count as cached")
	}
	if f.endsBefore(appends*appendBytes-1) || !f.endsBefore(appends*appendBytes) {
		t.Error("the probe mistakes the end of the file")
	}
}

// mountNew returns an empty file system on a loop device.
func mountNew(t *testing.T, kind string) string {
	if _, err := exec.LookPath("mkfs." + kind); err != nil || os.Geteuid() != 0 {
		thorough.Lacks(t, "needs root and mkfs.%s", kind)
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", `truncate -s 320M "$1" && mkfs.$0 -q "$1"`, kind, image).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		thorough.Lacks(t, "cannot mount a loop device: %s", out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}
