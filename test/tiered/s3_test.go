//go:build interop

package tiered

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

const (
	bucket, region       = storetest.Bucket, storetest.Region
	accessKey, secretKey = storetest.AccessKey, storetest.SecretKey
)

func s3Settings(endpoint string) []string {
	return []string{
		"ottla.remote.storage.url=s3://" + bucket + "/cluster", "rsm.config.storage.s3.endpoint.url=" + endpoint, "rsm.config.storage.s3.region=" + region,
		"rsm.config.storage.aws.access.key.id=" + accessKey, "rsm.config.storage.aws.secret.access.key=" + secretKey,
	}
}

func (c *cluster) objects(s3 *minio.Client, suffix string) (found []minio.ObjectInfo) {
	for o := range s3.ListObjectsIter(c.deadline(), bucket, minio.ListObjectsOptions{Recursive: true}) {
		if c.must(o.Err); strings.HasSuffix(o.Key, suffix) {
			found = append(found, o)
		}
	}
	return found
}

// trap passes requests to S3, but holds the next upload whose key has a suffix.
type trap struct {
	proxy  *httputil.ReverseProxy
	suffix atomic.Pointer[string]
	caught chan string // the path of the held upload, without the suffix
}

func (p *trap) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s := p.suffix.Load(); s != nil && r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, *s) && p.suffix.CompareAndSwap(s, nil) {
		p.caught <- strings.TrimSuffix(r.URL.Path, *s)
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		return
	}
	p.proxy.ServeHTTP(w, r)
}

func TestS3(t *testing.T) {
	const localMiB = 3
	s3 := storetest.StartSeaweed(t)
	p := &trap{proxy: httputil.NewSingleHostReverseProxy(s3.EndpointURL()), caught: make(chan string, 1)}
	front := httptest.NewServer(p)
	t.Cleanup(front.Close)
	c := startCluster(t, 3, map[string]*string{"local.retention.bytes": new(fmt.Sprint(localMiB << 20))}, s3Settings(front.URL)...)
	c.transact()
	described, err := c.admin.DescribeBrokerConfigs(c.deadline(), 1)
	c.must(err)
	if slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == secretKey }) {
		t.Error("DescribeConfigs reveals the secret key")
	}

	producer := c.client()
	for i, suffix := range []string{".log", ".indexes", ".rsm-manifest"} {
		c.lead(i)
		p.suffix.Store(&suffix)
		c.send(producer, 10*perMiB)
		await(t, "an upload is in flight", func() bool { return len(p.caught) > 0 })
		orphan := path.Base(<-p.caught)
		c.servers[i].Kill()
		c.send(producer, 10*perMiB)
		c.servers[i] = c.nodes[i].Start(t)
		c.awaitTiered((localMiB + 1) * perMiB)
		await(t, "the orphan is deleted", func() bool { return len(c.objects(s3, orphan+".log"))+len(c.objects(s3, orphan+".indexes")) == 0 })
	}
	c.verify()
	c.awaitISR(3)

	metrics := fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	c.lead(1)
	c.awaitTiered((localMiB + 1) * perMiB)
	c.wipe(0)
	c.nodes[0].Set(t, "ottla.http.listener="+metrics)
	c.servers[0] = c.nodes[0].Start(t)
	c.lead(0)
	copied := c.metric(metrics, `\w+replicationbytesin\w*`) / (1 << 20)
	if t.Logf("the wiped broker copied %.1f of %d MiB", copied, c.written/perMiB); copied < 1 || copied > localMiB+1.5 {
		t.Error("that is not the local tail")
	}
	c.verify()

	c.servers[0].Stop(t)
	c.nodes[0].Set(t, "rsm.config.storage.aws.secret.access.key=wrong")
	c.servers[0] = c.nodes[0].Start(t)
	c.lead(0)
	c.send(producer, 2*perMiB)
	c.servers[0].WaitFor(t, "denies access: SignatureDoesNotMatch")
	if c.metric(metrics, `ottla_remote_errors_total\S*denied\S*`) < 1 {
		t.Error("no metric counts the denied uploads")
	}

	c.deleteTopic()
	await(t, "the bucket is empty", func() bool { return len(c.objects(s3, "")) == 0 })
}

// metric returns the first sample whose name and labels match a pattern.
func (c *cluster) metric(addr, pattern string) float64 {
	c.Helper()
	resp, err := http.Get("http://" + addr + "/metrics")
	c.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	c.must(err)
	return c.number(text, `(?m)^`+pattern+` (\S+)$`)
}

func (c *cluster) number(text []byte, pattern string) float64 {
	c.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		c.Fatalf("nothing matches %s", pattern)
	}
	v, err := strconv.ParseFloat(string(match[1]), 64)
	c.must(err)
	return v
}
