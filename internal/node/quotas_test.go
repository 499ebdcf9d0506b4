package node

import (
	"log/slog"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/metadata"
)

// quotaWorld is a quotaPublisher with its latest image.
type quotaWorld struct {
	*quotaPublisher
	t   *testing.T
	img *image.Image
}

func newQuotaWorld(t *testing.T) *quotaWorld {
	entries, _ := config.ParseProperties("test", []byte("process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.voters=2@c:1\n"))
	cfg, err := config.New(entries)
	if err != nil {
		t.Fatal(err)
	}
	quotas := quota.NewManager(cfg, func() time.Duration { return 0 })
	return &quotaWorld{newQuotaPublisher(quotas, slog.New(slog.DiscardHandler)), t, image.Empty}
}

// set publishes one quota. A rate of 0 removes it.
func (w *quotaWorld) set(entityType, name string, kind quota.Kind, rate float64) {
	d := image.NewDelta(w.img)
	err := d.Replay(&metadata.ClientQuotaRecord{
		Entity: []metadata.ClientQuotaRecordEntityData{{EntityType: entityType, EntityName: &name}}, Key: quota.Keys[kind], Value: rate, Remove: rate == 0,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.img = d.Apply(image.Provenance{})
	w.OnMetadataUpdate(d, w.img, image.Manifest{})
}

func (w *quotaWorld) expect(kind quota.Kind, c quota.Client, want float64) {
	w.t.Helper()
	if rate, _ := w.quotas.Rate(kind, c); rate != want {
		w.t.Errorf("%s of %+v is %v, want %v", quota.Keys[kind], c, rate, want)
	}
}

func TestOneQuotaCostsOneQuota(t *testing.T) {
	bytesAmong := func(others int) uint64 {
		w := newQuotaWorld(t)
		for i := range others {
			w.set("user", strconv.Itoa(i), quota.Produce, 1)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range 100 {
			w.set("user", "alice", quota.Produce, float64(i+1))
		}
		runtime.ReadMemStats(&after)
		w.expect(quota.Produce, quota.Client{User: "alice"}, 100)
		w.expect(quota.Produce, quota.Client{User: "0"}, 1)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := bytesAmong(200), bytesAmong(2000); many > 2*few {
		t.Errorf("the changes take %d bytes among 200 quotas, and %d among 2,000", few, many)
	}
}

func TestRemovingAQuotaKeepsTheOthers(t *testing.T) {
	w, alice := newQuotaWorld(t), quota.Client{User: "alice"}
	w.set("user", "alice", quota.Produce, 1)
	w.set("user", "alice", quota.Fetch, 2)
	w.set("user", "alice", quota.Produce, 0)
	w.expect(quota.Fetch, alice, 2)
	if w.quotas.Limits(quota.Produce) {
		t.Error("the last quota of producers is gone, but they are still limited")
	}

	local := quota.Client{IP: "127.0.0.1"}
	w.set("ip", "localhost", quota.Connections, 3)
	w.set("ip", "127.0.0.1", quota.Connections, 4)
	w.expect(quota.Connections, local, 3)
	w.set("ip", "localhost", quota.Connections, 0)
	w.expect(quota.Connections, local, 4)
	w.set("ip", "127.0.0.1", quota.Connections, 0)
	w.expect(quota.Connections, local, 0)
}
