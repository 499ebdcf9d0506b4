package condition

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Reason says why a request or a connection has failed. It is the name of a protocol error, such as
// MESSAGE_TOO_LARGE, or one of the constants below. It is the value of a metric's label, so a client never chooses it.
type Reason string

// The reasons for which a node closes, refuses or delays a client without a protocol error.
const (
	FailedLogin         Reason = "failed_login"
	RepeatedNonce       Reason = "repeated_nonce" // a SCRAM login that fails by a mistake of the client's library
	FailedTLS           Reason = "failed_tls"
	IncompleteTLS       Reason = "incomplete_tls" // the peer has offered no certificate or no usable TLS, as health checks do
	ExpiredSession      Reason = "expired_session"
	MalformedRequest    Reason = "malformed_request"
	UnsupportedRequest  Reason = "unsupported_request"
	ReachedLimit        Reason = "reached_limit"
	TooManyConnections  Reason = "too_many_connections"
	ConnectedTooOften   Reason = "connected_too_often"
	Throttled           Reason = "throttled"
	TransactionTimedOut Reason = "transaction_timed_out"
)

// label returns the reason under which the metric counts a failure. A client whose certificate is from another
// authority offers none, just as a health check does, so the alert must see both.
func (r Reason) label() Reason {
	switch r {
	case IncompleteTLS:
		return FailedTLS
	case RepeatedNonce:
		return FailedLogin
	default:
		return r
	}
}

// MissingTopic is the reason of a row whose topic does not exist, unless the row is routine.
const MissingTopic Reason = "UNKNOWN_TOPIC_OR_PARTITION"

// ExplainClientID is the client id of health and explain, which report their own failures.
const ExplainClientID = "ottla-explain"

// Case is what identifies a row of the table of refusals: who has failed, at what, and why. A field is empty if it
// does not apply, or if the row sums up several cases.
type Case struct {
	Reason   Reason
	Listener string `json:",omitempty"`

	Client  string `json:",omitempty"` // the client id
	User    string `json:",omitempty"` // the authenticated principal, such as User:shop
	Claimed string `json:",omitempty"` // the user name of a failed login, which the client may have invented
	Address string `json:",omitempty"` // without a port

	Topic           string `json:",omitempty"`
	Group           string `json:",omitempty"`
	TransactionalID string `json:",omitempty"`

	// IsFromNode is set for a request that only nodes send, such as a follower's fetch.
	IsFromNode bool `json:",omitempty"`
	// IsRoutine is set for a failure that a healthy cluster also has for a moment, such as NOT_LEADER_OR_FOLLOWER after
	// an election. The table reports such a row only once the failures have gone on for half a minute.
	IsRoutine bool `json:",omitempty"`
	// IsSummary is set if the row stands for several cases, because the table had no room for all their names.
	IsSummary bool `json:",omitempty"`
}

// setUpErrors are the errors that a node gets for a mistake in its own set-up.
var setUpErrors = []Reason{"INCONSISTENT_CLUSTER_ID", "DUPLICATE_BROKER_REGISTRATION", "INVALID_REGISTRATION", "UNSUPPORTED_VERSION", "CLUSTER_AUTHORIZATION_FAILED"}

// IsOwnTraffic reports whether a failure is a normal part of what Ottla's nodes and tools do. Nodes probe and retry, and
// the tools try their login on the controllers, and look for topics and mirrors that may not exist. A mirror or a backup
// finds a log's start by an offset that is out of range, and reports by itself if it has missed records.
func (c Case) IsOwnTraffic() bool {
	switch {
	case c.Client == ExplainClientID, strings.HasPrefix(c.Client, "ottla-inspect-"):
		return true
	case c.Client == "ottla" && c.Reason == "ILLEGAL_SASL_STATE":
		return true
	case c.Reason == MissingTopic, c.Reason == "RESOURCE_NOT_FOUND":
		return c.IsFromNode || slices.Contains([]string{"ottla", "ottla-restore", "ottla-cluster"}, c.Client)
	case c.Reason == "OFFSET_OUT_OF_RANGE":
		return c.IsFromNode || c.Client == "ottla-backup" || strings.HasPrefix(c.Client, "ottla-mirror-")
	}
	return c.IsFromNode && !slices.Contains(setUpErrors, c.Reason)
}

// Refusal is one row of the table. Request, Detail and Delay are those of the latest failure.
type Refusal struct {
	Case
	Request string        `json:",omitempty"` // the name of the API
	Detail  string        `json:",omitempty"` // such as "no ACL allows Write"
	Delay   time.Duration `json:",omitempty"` // for how long a quota holds the client back

	Count int64
	// Occasions counts a burst of failures once, because failures within one second are one occasion.
	Occasions   int64
	First, Last time.Time // by the node's clock
}

// The bounds on the bytes that a row keeps of a name and of a detail.
const maxNameBytes, maxDetailBytes = 250, 400

func clip(text string, limit int) string { return text[:min(len(text), limit)] }

// mapNames applies a function to each name that a client chooses.
func (c Case) mapNames(f func(string) string) Case {
	c.Client, c.User = f(c.Client), f(c.User)
	c.Claimed, c.Topic = f(c.Claimed), f(c.Topic)
	c.Group, c.TransactionalID = f(c.Group), f(c.TransactionalID)
	return c
}

func (c Case) clipped() Case {
	return c.mapNames(func(name string) string { return clip(name, maxNameBytes) })
}

// cloned copies the names, so that a row does not keep the longer strings alive from which they were clipped.
func (c Case) cloned() Case { return c.mapNames(strings.Clone) }

// Compare orders cases by reason, and then by their names.
func (c Case) Compare(d Case) int {
	return cmp.Or(cmp.Compare(c.Reason, d.Reason), cmp.Compare(c.User, d.User), cmp.Compare(c.Claimed, d.Claimed),
		cmp.Compare(c.Group, d.Group), cmp.Compare(c.Topic, d.Topic), cmp.Compare(c.TransactionalID, d.TransactionalID),
		cmp.Compare(c.Client, d.Client), cmp.Compare(c.Address, d.Address), cmp.Compare(c.Listener, d.Listener))
}

const (
	// refusalLifetime is how long the table keeps a row after its last failure.
	refusalLifetime = 10 * time.Minute
	// RetryPause is the pause that ends a run of failures. A client that is stuck retries sooner, by its default settings.
	RetryPause = 15 * time.Second
	// MaxSilence is the pause that ends the failures of any client, however rarely it retries.
	MaxSilence = 2 * time.Minute
	// A run of routine failures is reported once it has gone on for routineFor, with one occasion in each routineGap on
	// average. The elections of a rolling restart are shorter than routineFor, and further apart than routineGap.
	routineFor, routineGap = 30 * time.Second, 4 * time.Second
)

// isReported reports whether the row shows more than what a healthy cluster has too. A summary of routine failures never
// does, because it adds up the single failures of many clients. A node backs off further than routineGap, and its rows
// have only the errors of its set-up, which no election causes.
func (r *Refusal) isReported() bool {
	run := r.Last.Sub(r.First)
	isDense := r.IsFromNode || r.Occasions >= int64(run/routineGap)
	return !r.IsRoutine || (!r.IsSummary && run >= routineFor && isDense)
}

func (r *Refusal) hasExpired(now time.Time) bool {
	lifetime := cmp.Or(setbackLifetimes[r.Reason], refusalLifetime)
	if r.IsRoutine {
		lifetime = RetryPause
	}
	return now.Sub(r.Last) > lifetime
}

// serialParts matches what libraries add to an id to tell instances apart: a UUID, or a number.
var serialParts = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9]+`) })

// ClientFamily returns an id with * in place of its numbers and UUIDs. For example, "producer-1" and "producer-2" both
// become "producer-*".
func ClientFamily(id string) string { return serialParts().ReplaceAllLiteralString(id, "*") }
