package security

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// BenchmarkProviderHang writes with acks=all to three nodes that log in to each other with OAuth
// every 5 s. The provider responds to nothing for half a token's lifetime, from the worst moment
// on: when the first node renews its token. The writes go on until the old tokens have expired.
func BenchmarkProviderHang(b *testing.B) {
	const lifetime = 40 * time.Second
	p := startProvider(b)
	token := p.sign(func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(time.Now().Add(24 * time.Hour)) })
	p.lifetime = lifetime
	nodes := p.threeNodes("connections.max.reauth.ms=5000")
	launchAll(b, nodes, file(b, "security.protocol=SASL_PLAINTEXT", p.clientSettings(secret)), 3, (*servertest.Cluster).Launch)
	c := connect(b, nodes[0].Bootstrap, bearer(token), kgo.DefaultProduceTopic(loadTopic), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))
	write := func() time.Duration {
		start := time.Now()
		check(b, c.ProduceSync(b.Context(), kgo.SliceRecord(make([]byte, 1024))).FirstErr())
		return time.Since(start)
	}
	write()
	var longest time.Duration
	var writes int
	var hung atomic.Int32
	for b.Loop() {
		var began atomic.Pointer[time.Time]
		p.fail(func(_ http.ResponseWriter, r *http.Request) bool {
			if began.CompareAndSwap(nil, new(time.Now())); time.Since(*began.Load()) >= lifetime/2 {
				return false
			}
			hung.Add(1)
			_, _ = io.Copy(io.Discard, r.Body) // so that the server notices when the node gives up
			<-r.Context().Done()
			return true
		})
		for ; began.Load() == nil || time.Since(*began.Load()) < lifetime*4/5; writes++ {
			longest = max(longest, write())
		}
	}
	b.ReportMetric(float64(longest.Microseconds())/1000, "longest-pause-ms")
	b.ReportMetric(float64(writes), "writes")
	b.ReportMetric(float64(hung.Load()), "hung-requests")
}
