package node

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/raft"
)

// quotaPublisher applies the client quotas of each image (Kafka's DynamicClientQuotaPublisher).
type quotaPublisher struct {
	quotas *quota.Manager
	logger *slog.Logger
	// spellings has the names under which an IP address has quotas, such as localhost and 127.0.0.1.
	spellings map[quota.Entity][]string
}

func newQuotaPublisher(quotas *quota.Manager, logger *slog.Logger) *quotaPublisher {
	return &quotaPublisher{quotas: quotas, logger: logger, spellings: map[quota.Entity][]string{}}
}

func (*quotaPublisher) Name() string { return "DynamicClientQuotaPublisher" }

func (*quotaPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

func (p *quotaPublisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	entities := d.ClientQuotas()
	if len(entities) == 0 {
		return
	}
	changed := map[quota.Entity]map[string]float64{}
	for _, parts := range entities {
		e := p.toEntity(parts)
		if len(parts) == 1 && parts[0].Type == "ip" && parts[0].Name != nil {
			changed[e] = p.quotasOfAddress(e, *parts[0].Name, img.ClientQuotas)
		} else {
			changed[e] = img.ClientQuotas.Get(parts...)
		}
	}
	// quota.Keys has the config key of each quota.Kind, such as producer_byte_rate, indexed by
	// kind.
	for kind, configKey := range quota.Keys {
		rates := quota.Rates{}
		var removed []quota.Entity
		for e, values := range changed {
			if rate, ok := values[configKey]; ok {
				rates[e] = rate
			} else {
				removed = append(removed, e)
			}
		}
		p.quotas.Set(quota.Kind(kind), rates, removed...)
	}
}

// quotasOfAddress returns the quotas of an IP address after those of one of its spellings have changed. The longest
// spelling counts, so that all nodes agree, in whatever order they have seen the changes.
func (p *quotaPublisher) quotasOfAddress(address quota.Entity, changed string, all *image.ClientQuotas) map[string]float64 {
	quotasOf := func(name string) map[string]float64 { return all.Get(image.QuotaEntity{Type: "ip", Name: &name}) }
	names := slices.DeleteFunc(append(p.spellings[address], changed), func(name string) bool { return quotasOf(name) == nil })
	if len(names) == 0 {
		delete(p.spellings, address)
		return nil
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a)) })
	p.spellings[address] = slices.Compact(names)
	return quotasOf(names[0])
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
