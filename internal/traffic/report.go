package traffic

import (
	"cmp"
	"slices"
	"time"
)

// Tag is the private tagged field of DescribeCluster that has a Query in the request and a Report in the
// response, both as JSON. Kafka ignores it.
const Tag = 20380

// MaxRows bounds the Uses of a topic or a user in one broker's report, and its Logins.
const MaxRows = 1000

// Query asks for the clients of a topic, or for the topics and connections of a principal. Without
// either, it asks for a listing: one Use for the writes to each topic and one for its reads, without a Client.
type Query struct {
	Topic string `json:",omitempty"`
	User  string `json:",omitempty"`
}

func (q Query) isListing() bool { return q == Query{} }

// Client is who has sent a request. Address has no port.
type Client struct{ User, ID, Address string }

// NewClient returns a Client whose long names are clipped.
func NewClient(user, id, address string) Client {
	return Client{User: clip(user, maxUserBytes), ID: clip(id, maxClientIDBytes), Address: address}
}

func (c Client) compare(other Client) int {
	return cmp.Or(cmp.Compare(c.User, other.User), cmp.Compare(c.ID, other.ID), cmp.Compare(c.Address, other.Address))
}

// Use is a client's writes to a topic, or its reads.
type Use struct {
	Topic          string
	IsRead         bool    `json:",omitempty"`
	Client         Client  `json:",omitzero"`
	Connections    int     `json:",omitempty"` // those that are still open
	Bytes          int64   `json:",omitempty"`
	BytesPerSecond float64 `json:",omitempty"` // in the last 30 to 60 seconds
	Last           time.Time
}

// Login is an open connection.
type Login struct {
	Broker   int32
	Client   Client
	Listener string
	// Mechanism is that of SASL, "certificate", or empty without authentication.
	Mechanism string `json:",omitempty"`
	Software  string `json:",omitempty"` // the client library's name and version
	Time      time.Time
	// HasOldPassword is nil unless the login was by a SCRAM user's password, whose changes the broker sees.
	HasOldPassword *bool `json:",omitempty"`
}

// Report is what one broker knows about a Query, or the sum of several brokers' reports.
type Report struct {
	// Denied is set, and nothing else, if the reader lacks Describe on the cluster.
	Denied bool `json:",omitempty"`
	// IsPartial is set if the reader lacks Alter on the cluster. It then gets no Logins, and only the Uses of
	// the topics that it may describe.
	IsPartial bool `json:",omitempty"`
	// Time is the clock by which the other times are dated. Since is when the broker started to count.
	Time, Since time.Time

	Uses        []Use `json:",omitempty"` // the latest first
	OmittedUses int   `json:",omitempty"`
	// DroppedWrite and DroppedRead are the last requests among the Uses that a full table has dropped.
	DroppedWrite, DroppedRead time.Time `json:",omitzero"`

	Logins        []Login `json:",omitempty"` // the oldest first
	OmittedLogins int     `json:",omitempty"`
}

// SetLogins keeps the oldest of some logins.
func (r *Report) SetLogins(all []Login) {
	sortLogins(all)
	r.Logins = all[:min(len(all), MaxRows)]
	r.OmittedLogins = len(all) - len(r.Logins)
}

func sortLogins(all []Login) {
	slices.SortStableFunc(all, func(a, b Login) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Broker, b.Broker)) })
}

// Rebase dates a report that has just arrived by the reader's clock, which can differ from the broker's.
func (r *Report) Rebase(now time.Time) {
	offset := now.Sub(r.Time).Truncate(time.Second) // a smaller one is the way of the response
	shift := func(t *time.Time) {
		if !t.IsZero() {
			*t = t.Add(offset)
		}
	}
	for _, t := range []*time.Time{&r.Time, &r.Since, &r.DroppedWrite, &r.DroppedRead} {
		shift(t)
	}
	for i := range r.Uses {
		shift(&r.Uses[i].Last)
	}
	for i := range r.Logins {
		shift(&r.Logins[i].Time)
	}
}

// Merge sums the reports of several brokers. Its Since is the latest of theirs, because only from then on
// have all of them counted.
func Merge(reports []*Report) *Report {
	sum := &Report{}
	for _, r := range reports {
		sum.Denied = sum.Denied || r.Denied
		sum.IsPartial = sum.IsPartial || r.IsPartial
		sum.Time = later(sum.Time, r.Time)
		sum.Since = later(sum.Since, r.Since)
		sum.DroppedWrite = later(sum.DroppedWrite, r.DroppedWrite)
		sum.DroppedRead = later(sum.DroppedRead, r.DroppedRead)
		sum.Uses = append(sum.Uses, r.Uses...)
		sum.OmittedUses += r.OmittedUses
		sum.Logins = append(sum.Logins, r.Logins...)
		sum.OmittedLogins += r.OmittedLogins
	}
	sum.Uses = sumUses(sum.Uses)
	sortLogins(sum.Logins)
	return sum
}

// sumUses adds up the uses with the same topic, direction and client, and sorts them.
func sumUses(all []Use) (sums []Use) {
	positions := map[Use]int{}
	for _, u := range all {
		key := Use{Topic: u.Topic, IsRead: u.IsRead, Client: u.Client}
		if _, exists := positions[key]; !exists {
			positions[key] = len(sums)
			sums = append(sums, key)
		}
		sum := &sums[positions[key]]
		sum.Connections += u.Connections
		sum.Bytes += u.Bytes
		sum.BytesPerSecond += u.BytesPerSecond
		sum.Last = later(sum.Last, u.Last)
	}
	slices.SortFunc(sums, func(a, b Use) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Topic, b.Topic), a.Client.compare(b.Client), cmp.Compare(a.direction(), b.direction()))
	})
	return sums
}

func (u Use) direction() Kind {
	if u.IsRead {
		return Read
	}
	return Wrote
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
