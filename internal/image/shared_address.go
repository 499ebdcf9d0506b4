package image

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// SharedAddress describes a broker's endpoint for a listener if other unfenced brokers advertise it too, or returns "".
// A fenced broker does not count, because its successor may have taken its address.
func (c *Cluster) SharedAddress(id int32, listener string) string {
	b := c.Broker(id)
	if b == nil || b.Fenced {
		return ""
	}
	i := slices.IndexFunc(b.Endpoints, func(e Endpoint) bool { return e.Name == listener })
	if i < 0 {
		return ""
	}
	own := b.Endpoints[i]
	isSame := func(e Endpoint) bool { return e.Port == own.Port && strings.EqualFold(e.Host, own.Host) }
	var ids []string
	for other := range c.Brokers() {
		if !other.Fenced && slices.ContainsFunc(other.Endpoints, isSame) {
			ids = append(ids, strconv.Itoa(int(other.ID)))
		}
	}
	if len(ids) < 2 {
		return ""
	}
	return fmt.Sprintf("brokers %s advertise the same address %s://%s",
		strings.Join(ids, ","), own.Name, config.HostPort{Host: own.Host, Port: int(own.Port)}.String())
}
