package quota

import "strings"

// Kind is what a quota limits.
type Kind int8

// The kinds of quota.
const (
	Produce     Kind = iota // bytes
	Fetch                   // bytes
	RequestTime             // hundredths of a second, so that the rate is a percentage
	Mutations               // partitions created or deleted
	Connections             // accepted from one IP address
	kinds
)

// Keys are the names of the kinds in AlterClientQuotas.
var Keys = [kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

// Selector is one part of an Entity. The zero value means that the entity has no such part.
type Selector struct {
	present, isDefault bool
	name               string
}

// Named selects one user, client id or address.
func Named(name string) Selector { return Selector{present: true, name: name} }

// Default selects each user, client id or address that has no quota of its own.
func Default() Selector { return Selector{present: true, isDefault: true} }

// Entity is what a quota is set for: a user, a client id, both, or an IP address.
type Entity struct{ User, ClientID, IP Selector }

// Rates are the quotas of one kind, per second.
type Rates map[Entity]float64

// Client is who is charged. A connection has only an IP, and a request has none.
type Client struct{ User, ClientID, IP string }

// ClientOf is the sender of a request. Quotas name a user without the principal's type.
func ClientOf(principal, clientID string) Client {
	_, user, _ := strings.Cut(principal, ":")
	return Client{User: user, ClientID: clientID}
}

// resolve finds the most specific quota of a client, and the group of clients that share it.
func (r Rates) resolve(c Client) (rate float64, group Client, ok bool) {
	if c.IP != "" {
		if rate, ok = r[Entity{IP: Named(c.IP)}]; !ok {
			rate, ok = r[Entity{IP: Default()}]
		}
		return rate, c, ok
	}
	for _, user := range [...]Selector{Named(c.User), Default(), {}} {
		for _, id := range [...]Selector{Named(c.ClientID), Default(), {}} {
			if rate, ok = r[Entity{User: user, ClientID: id}]; !ok {
				continue
			}
			if user.present {
				group.User = c.User
			}
			if id.present {
				group.ClientID = c.ClientID
			}
			return rate, group, true
		}
	}
	return 0, group, false
}
