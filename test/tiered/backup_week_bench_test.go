//go:build interop

package tiered

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// slowBucket serves objects from one file through the S3 calls of a restore, each after a delay.
type slowBucket struct {
	file    *os.File
	size    int64
	objects map[string]*slowObject
	keys    []string // sorted
}

type slowObject struct {
	position, size int64
	reads          atomic.Int32
}

const requestDelay = 20 * time.Millisecond

func (s *slowBucket) add(key string, body []byte) error {
	s.objects[key] = &slowObject{position: s.size, size: int64(len(body))}
	s.size += int64(len(body))
	_, err := s.file.Write(body)
	return err
}

func (s *slowBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	<-time.After(requestDelay)
	switch o := s.objects[strings.TrimPrefix(r.URL.Path, "/"+bucket+"/")]; {
	case r.Method == http.MethodPut: // the restore's hold
	case r.URL.Query().Has("list-type"):
		s.list(w, r.URL.Query())
	case o == nil:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	default:
		o.reads.Add(1)
		w.Header().Set("Content-Type", "application/octet-stream")
		http.ServeContent(w, r, "", time.Unix(1, 0), io.NewSectionReader(s.file, o.position, o.size))
	}
}

func (s *slowBucket) list(w io.Writer, query url.Values) {
	limit, _ := strconv.Atoi(query.Get("max-keys"))
	from, _ := slices.BinarySearch(s.keys, max(query.Get("prefix"), query.Get("start-after"), query.Get("continuation-token"))+"\x00")
	end, _ := slices.BinarySearch(s.keys, query.Get("prefix")+"\xff")
	fmt.Fprint(w, "<ListBucketResult>")
	if from+limit < end {
		end = from + limit
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", s.keys[end-1])
	}
	for _, key := range s.keys[from:end] {
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, s.objects[key].size)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// generateBackup writes checkpoints at intervals of 10 s, before each of which every partition has got a record of 100 bytes.
func (c *cluster) generateBackup(partitions int32, checkpoints int64) *slowBucket {
	const intervalMs = 10_000
	file, err := os.Create(filepath.Join(c.TempDir(), "objects"))
	c.must(err)
	c.Cleanup(func() { _ = file.Close() })
	s := &slowBucket{file: file, objects: map[string]*slowObject{}}
	firstMs := time.Now().UnixMilli() - checkpoints*intervalMs
	topic := &archive.Topic{ID: uuid.UUID{1}, Partitions: partitions, ReplicationFactor: 1, FirstMs: firstMs}
	state := archive.State{Topics: archive.Table[archive.Topic]{name: topic}, Partitions: archive.Table[archive.Partition]{}}
	var copies []*archive.Copy
	for i := range partitions {
		p := &archive.Partition{Current: archive.Copy{ID: uint64(i+1) * 0x9e3779b97f4a7c15, CreatedMs: firstMs}}
		state.Partitions[archive.PartitionKey(topic.ID, i)] = p
		copies = append(copies, &p.Current)
	}
	var body []byte
	for offset := range checkpoints {
		number, ms := offset+1, firstMs+offset*intervalMs
		object := archive.Object{Key: archive.DataKey(number, archive.Owner(1), 1)}
		body = body[:0]
		for i, current := range copies {
			b, position := record.NewBuilder(offset, record.None), len(body)
			b.AppendAt(offset, ms-int64(i), nil, make([]byte, 100))
			body, err = b.AppendTo(body)
			if err != nil {
				c.Fatal(err)
			}
			e := archive.Extent{Copy: current.ID, From: offset, To: number, Bytes: int32(len(body) - position), CRC: archive.Checksum(body[position:])}
			object.Extents = append(object.Extents, e)
			*current = archive.Copy{ID: current.ID, CreatedMs: firstMs, End: number, MaxTimestamp: ms - int64(i), LastRecord: ^e.CRC}
		}
		stored := archive.Checkpoint{State: state, Objects: []archive.Object{object}, Header: archive.Header{
			Version: archive.Version, Number: number, Base: number, ClusterID: "generated", FromMs: ms, TimeMs: ms, IntervalMs: intervalMs,
		}}
		c.must(errors.Join(s.add(object.Key, body), s.add(archive.NumberedKey(archive.CheckpointPrefix, number), stored.Encode())))
	}
	s.keys = slices.Sorted(maps.Keys(s.objects))
	c.must(file.Sync())
	return s
}

// downloadEach gets each object once, and discards it.
func (c *cluster) downloadEach(s3 *minio.Client, keys []string, width int) {
	var lanes sync.WaitGroup
	for lane := range width {
		lanes.Go(func() {
			for i := lane; i < len(keys); i += width {
				object, _, _, err := minio.Core{Client: s3}.GetObject(c.Context(), bucket, keys[i], minio.GetObjectOptions{})
				if err == nil {
					_, err = io.Copy(io.Discard, object)
					err = errors.Join(err, object.Close())
				}
				if err != nil {
					c.Error(err)
					return
				}
			}
		})
	}
	lanes.Wait()
}

// cpuOfExitedChildren leaves out the broker, which still runs.
func (c *cluster) cpuOfExitedChildren() time.Duration {
	var usage syscall.Rusage
	c.must(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkBackupWeek restores a week of 200 busy partitions, and a tenth of that, from a store that takes 20 ms for
// each request. The plain download has as many requests in flight as the restore has for its data objects.
func BenchmarkBackupWeek(b *testing.B) {
	const partitions, week, width = 200, 60_480, 64
	for _, checkpoints := range []int64{week / 10, week} {
		b.Run(fmt.Sprint(checkpoints), func(b *testing.B) {
			c := &cluster{topic: &topic{TB: b}}
			stored := c.generateBackup(partitions, checkpoints)
			server := httptest.NewServer(stored)
			defer server.Close()
			s3, err := minio.New(server.Listener.Addr().String(), &minio.Options{Region: region, Transport: &http.Transport{MaxIdleConnsPerHost: width}})
			c.must(err)
			line := "backup restore" + c.destination() + storeFlags(c, s3, "")
			cpuBefore := c.cpuOfExitedChildren()
			cost := c.costOf(line)
			b.ReportMetric(cost[0], "restore-s")
			b.ReportMetric(cost[1], "peak-MiB")
			b.ReportMetric((c.cpuOfExitedChildren() - cpuBefore).Seconds(), "CPU-s")
			var reads int32
			for _, o := range stored.objects {
				reads += o.reads.Load()
			}
			b.ReportMetric(float64(reads)/float64(len(stored.objects)), "reads/object")
			b.ReportMetric(float64(stored.size)/1e6, "MB")
			started := time.Now()
			c.downloadEach(s3, stored.keys, width)
			b.ReportMetric(time.Since(started).Seconds(), "download-s")
		})
	}
}
