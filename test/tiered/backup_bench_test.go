//go:build interop

package tiered

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// run runs ottla to its end.
func (c *cluster) run(line string) (peakMiB float64) {
	cmd := exec.CommandContext(c.Context(), servertest.Binary(c), strings.Fields(line)...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	c.must(cmd.Start())
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for tick := time.Tick(10 * time.Millisecond); len(exited) == 0; <-tick { // a child's rusage includes its parent's peak
		if status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)); bytes.Contains(status, []byte("VmHWM")) {
			peakMiB = c.number(status, `VmHWM:\s+(\d+)`) / 1024
		}
	}
	if err := <-exited; err != nil {
		c.Fatalf("%s: %v\n%s", line, err, &out)
	}
	return peakMiB
}

// awaitVolumes keeps the seconds for which SeaweedFS delays or fails its first writes out of a measurement.
func (c *cluster) awaitVolumes(s3 *minio.Client) {
	await(c, "SeaweedFS takes an object", func() bool {
		_, err := s3.PutObject(c.deadline(), bucket, "first", bytes.NewReader(make([]byte, 1<<20)), 1<<20, minio.PutObjectOptions{})
		return err == nil
	})
}

// destination starts an empty cluster.
func (c *cluster) destination() (flag string) {
	n := servertest.New(c)
	c.run("storage format --standalone -t AAAAAAAAAAAAAAAAAAAAAg -c " + n.Properties)
	n.Start(c)
	return " --bootstrap-server " + n.Bootstrap
}

// BenchmarkBackup moves 1 GiB by each way in turn, and reports MB/s, and the peak memory of the two commands.
// The plain transfers have the backup's object size, and as many requests in flight.
func BenchmarkBackup(b *testing.B) {
	const totalMiB, objectMiB, width = 1024, 8, 4
	c, s3 := benchCluster(b, 256, totalMiB)
	store := storeFlags(c, s3, "backup")
	measure := func(name string, fn func()) {
		syscall.Sync()
		started := time.Now()
		fn()
		b.ReportMetric(totalMiB*(1<<20)/1e6/time.Since(started).Seconds(), name+"-MB/s")
	}
	eachObject := func(transfer func(key string) error) {
		var lanes sync.WaitGroup
		for lane := range width {
			lanes.Go(func() {
				for i := lane; i < totalMiB/objectMiB; i += width {
					if err := transfer(fmt.Sprint("plain/", i)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		lanes.Wait()
	}
	mirrored, restored := c.destination(), c.destination()
	segments, _ := filepath.Glob(filepath.Join(c.nodes[0].Data, name+"-0", "*.log"))
	body, err := os.ReadFile(segments[0])
	c.must(err)
	body = bytes.Clone(body[:objectMiB<<20])

	c.awaitVolumes(s3)
	measure("consumer", func() { c.drain(b.Context(), totalMiB*perMiB) })
	measure("upload", func() {
		eachObject(func(key string) error {
			_, err := s3.PutObject(b.Context(), bucket, key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{DisableContentSha256: true})
			return err
		})
	})
	measure("backup", func() {
		b.ReportMetric(c.run("backup run --once --bootstrap-server "+c.nodes[0].Bootstrap+store), "backup-peak-MiB")
	})
	measure("download", func() {
		eachObject(func(key string) error {
			object, _, _, err := minio.Core{Client: s3}.GetObject(b.Context(), bucket, key, minio.GetObjectOptions{})
			if err == nil {
				defer object.Close()
				_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, object, make([]byte, 1<<20))
			}
			return err
		})
	})
	measure("mirror", func() {
		c.run("mirror create --mirror m --topics " + name + " --source " + c.nodes[0].Bootstrap + mirrored)
		c.run("mirror promote --mirror m --quiet-time 0s" + mirrored)
	})
	measure("restore", func() { b.ReportMetric(c.run("backup restore"+restored+store), "restore-peak-MiB") })
}
