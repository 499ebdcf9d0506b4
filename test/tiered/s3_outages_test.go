//go:build interop

package tiered

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

// fetchRemote returns the size and the error of one Fetch of offset 0.
func (c *cluster) fetchRemote() (int, error) {
	topics, err := c.admin.ListTopics(c.deadline(), name)
	c.must(err)
	req, partition := kmsg.NewFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: name, TopicID: topics[name].ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(c.deadline(), c.client().Broker(int(c.nodes[0].ID)))
	c.must(err)
	return len(resp.Topics[0].Partitions[0].RecordBatches), kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// The store is slow, hangs, refuses and comes back. Producers go on throughout.
func TestS3Outages(t *testing.T) {
	proxy := httputil.NewSingleHostReverseProxy(storetest.StartSeaweed(t).EndpointURL())
	var outage atomic.Pointer[http.HandlerFunc]
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if serve := outage.Load(); serve != nil {
			(*serve)(w, r)
		} else {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	c := startCluster(t, 1, nil, append(s3Settings(front.URL), "rsm.config.storage.s3.api.call.attempt.timeout=1000",
		"rsm.config.fetch.chunk.cache.retention.ms=0", "remote.log.manager.task.retry.backoff.max.ms=1000")...)
	metrics := fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	c.servers[0].Stop(t)
	c.nodes[0].Set(t, "ottla.http.listener="+metrics)
	node, producer := c.nodes[0].Start(t), c.client()
	c.send(producer, 3*perMiB)
	c.awaitTiered(perMiB)

	released := make(chan struct{})
	outage.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-released:
			proxy.ServeHTTP(w, r)
		case <-r.Context().Done():
		}
	})))
	if bytes, err := c.fetchRemote(); bytes > 0 || err != nil {
		t.Errorf("a slow store gives %d bytes and %v", bytes, err)
	}
	close(released)
	c.verify()

	for _, o := range []struct {
		cause string
		serve http.HandlerFunc
	}{
		{"unavailable", func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body); <-r.Context().Done() }},
		{"throttled", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		}},
	} {
		outage.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Range") == "bytes=0-0" { // the check of the store, without which no upload would meet the outage
				proxy.ServeHTTP(w, r)
				return
			}
			o.serve(w, r)
		})))
		c.send(producer, 2*perMiB)
		await(t, "a remote read fails", func() bool {
			_, err := c.fetchRemote()
			if err != nil && !errors.Is(err, kerr.ReplicaNotAvailable) {
				t.Fatalf("%s: a Fetch gets %v", o.cause, err)
			}
			return strings.Contains(node.Log(), "operation=fetch, cause="+o.cause+", partition")
		})
		node.WaitFor(t, "operation=copy, cause="+o.cause+", partition")
		for _, family := range []string{"retries", "errors"} {
			for _, operation := range []string{"fetch", "copy"} {
				if c.metric(metrics, fmt.Sprintf(`ottla_remote_%s_total\{operation="%s",cause="%s"\}`, family, operation, o.cause)) < 1 {
					t.Errorf("%s: no %s of %s are counted", o.cause, family, operation)
				}
			}
		}
		outage.Store(nil)
		c.awaitTiered(perMiB)
		c.verify()
	}
}
