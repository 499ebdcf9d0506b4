package image

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// SharedAddress describes the first endpoint of a broker that other unfenced brokers advertise too, or returns "".
// A fenced broker does not count, because its successor may have taken its address.
func (c *Cluster) SharedAddress(id int32) string {
	b := c.Broker(id)
	if b == nil || b.Fenced {
		return ""
	}
	for _, own := range b.Endpoints {
		isSame := func(e Endpoint) bool { return e.Port == own.Port && strings.EqualFold(e.Host, own.Host) }
		var ids []string
		for other := range c.Brokers() {
			if !other.Fenced && slices.ContainsFunc(other.Endpoints, isSame) {
				ids = append(ids, strconv.Itoa(int(other.ID)))
			}
		}
		if len(ids) > 1 {
			return fmt.Sprintf("brokers %s advertise the same address %s://%s",
				strings.Join(ids, ","), own.Name, config.HostPort{Host: own.Host, Port: int(own.Port)}.String())
		}
	}
	return ""
}
