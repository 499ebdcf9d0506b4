package node

import (
	"log/slog"
	"net/netip"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/raft"
)

// quotaPublisher applies the client quotas of each image (Kafka's DynamicClientQuotaPublisher).
type quotaPublisher struct {
	quotas  *quota.Manager
	logger  *slog.Logger
	applied *image.ClientQuotas
}

func (*quotaPublisher) Name() string { return "DynamicClientQuotaPublisher" }

func (*quotaPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

func (p *quotaPublisher) OnMetadataUpdate(_ *image.Delta, img *image.Image, _ image.Manifest) {
	if img.ClientQuotas == p.applied {
		return
	}
	p.applied = img.ClientQuotas
	// quota.Keys has the config key of each quota.Kind, such as producer_byte_rate, indexed by
	// kind.
	for kind, configKey := range quota.Keys {
		rates := quota.Rates{}
		for q := range img.ClientQuotas.All() {
			if rate, ok := q.Values[configKey]; ok {
				rates[p.toEntity(q.Entity)] = rate
			}
		}
		p.quotas.Set(quota.Kind(kind), rates)
	}
}

// toEntity converts a quota entity of the metadata. A part without a name stands for the default
// user, client id or IP address.
func (p *quotaPublisher) toEntity(parts []image.QuotaEntity) (e quota.Entity) {
	for _, part := range parts {
		selector := quota.Default()
		if part.Name != nil {
			selector = quota.Named(*part.Name)
		}
		switch part.Type {
		case "user":
			e.User = selector
		case "client-id":
			e.ClientID = selector
		default: // "ip"
			e.IP = selector
			if part.Name != nil {
				e.IP = quota.Named(p.canonicalIP(*part.Name))
			}
		}
	}
	return e
}

// canonicalIP returns an IP address in the spelling that the server uses for its connections. It
// resolves no host name except localhost: it logs a warning and returns the name unchanged.
func (p *quotaPublisher) canonicalIP(name string) string {
	if name == "localhost" {
		return "127.0.0.1"
	}
	addr, err := netip.ParseAddr(name)
	if err != nil {
		p.logger.Warn("A connection_creation_rate for a host name is not enforced; set it for the IP address", "host", name)
		return name
	}
	return addr.Unmap().String()
}
