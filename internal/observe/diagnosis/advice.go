package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

// advice says what a reason means, and what to do about it.
type advice struct {
	what   string // in place of the reason's name; empty for a protocol error
	remedy string
	look   look
}

// look selects the command that tells more about a refusal.
type look int8

const (
	atNothing look = iota
	atACLs
	atTopics
	atTopic
	atTopicSettings
	atGroup
	atGroups
	atTransactions
	atQuotas
	atEndpoints
)

// FatalReasons are the reasons that end a client's work. The alert OttlaClientsRefused has the same list. Clients may
// handle any other error, or provoke it on purpose.
var FatalReasons = []condition.Reason{
	condition.FailedLogin, condition.FailedTLS, condition.TooManyConnections, "ILLEGAL_SASL_STATE",
	"TOPIC_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "CLUSTER_AUTHORIZATION_FAILED",
	"INVALID_TOPIC_EXCEPTION", "INVALID_REQUIRED_ACKS", "UNSUPPORTED_COMPRESSION_TYPE", "INVALID_TRANSACTION_TIMEOUT",
	"INVALID_SESSION_TIMEOUT", "INCONSISTENT_GROUP_PROTOCOL", "GROUP_MAX_SIZE_REACHED", "UNSUPPORTED_ASSIGNOR", "INVALID_REGULAR_EXPRESSION",
	"UNKNOWN_SERVER_ERROR",
}

// endsWork leaves out the requests that clients send in case they are allowed: monitors describe whatever they have
// found, and frameworks create their topics at each start.
func endsWork(r Refusal) bool {
	isFatal := slices.Contains(FatalReasons, r.Reason) || r.Reason == condition.RepeatedNonce // which the metric counts as a failed login
	return isFatal && r.Request != "CreateTopics" && !strings.Contains(r.Request, "Describe")
}

const (
	grantRight = "if the client should have this right, add it with ottla acls --add, or remove the ACL that denies it; otherwise correct the client's user or the name"
	seeCluster = "the client asks a broker that is not the leader or the coordinator. Unless another finding says why, check that each advertised address leads to its own broker"
	noneLeads  = "the partition or the group has no leader for the moment; repair what the findings about the cluster name"
	rejoining  = "its members keep losing their membership; check their max.poll.interval.ms and session.timeout.ms, and that no client commits for the group without joining it"
)

// advices has the reasons for which there is more to say than the error's name and the node's detail.
var advices = map[condition.Reason]advice{
	condition.FailedLogin: {what: "its login fails",
		remedy: "correct the client's credentials, sasl.mechanism or security.protocol, as the node's reason shows; or restore the user's credential on the cluster"},
	condition.RepeatedNonce: {what: "its library sends a faulty SCRAM message",
		remedy: "upgrade the client to librdkafka 2.6.1 or later; kcat -V shows its release. Another password does not help, and Kafka refuses that message too"},
	condition.FailedTLS: {what: "its TLS handshake fails",
		remedy: "correct the client's security.protocol, truststore or keystore, or the listener's certificate, as the node's reason shows"},
	condition.IncompleteTLS: {what: "it offers no certificate, or no usable TLS",
		remedy: "an application cannot work like this: it needs security.protocol=SSL or SASL_SSL, and a certificate from an authority in the listener's truststore, " +
			"because clients offer no other. A load balancer's health check needs no fix"},
	condition.ExpiredSession:     {what: "its SASL session expires", remedy: "upgrade the client to one that logs in again, or raise connections.max.reauth.ms"},
	condition.MalformedRequest:   {what: "the node cannot read its request", remedy: "check the client's port and security.protocol, and that its requests are within the limit that the node names"},
	condition.UnsupportedRequest: {what: "this listener does not serve its request", remedy: "connect the client to a broker's listener and not to a controller's; or upgrade it, if it is older than Kafka 2.1"},
	condition.ReachedLimit:       {what: "the node closes its connection at a limit", remedy: "fix the client, or raise the limit that the node names"},
	condition.TooManyConnections: {what: "its address has too many connections", remedy: "stop the client that leaks connections, or raise max.connections.per.ip"},
	condition.ConnectedTooOften:  {what: "its address opens connections too often", remedy: "make the client keep its connections, or raise the quota connection_creation_rate of that address", look: atQuotas},
	condition.Throttled:          {remedy: "if that is not intended, raise or delete the quota with ottla configs --alter; it can be set for the user, the client id, both, or their default", look: atQuotas},
	condition.TransactionTimedOut: {what: "its transactions time out, and the coordinator aborts them",
		remedy: "make the producer commit sooner, or raise its transaction.timeout.ms", look: atTransactions},

	"TOPIC_AUTHORIZATION_FAILED":            {remedy: grantRight, look: atACLs},
	"GROUP_AUTHORIZATION_FAILED":            {remedy: grantRight + ". A member of a group needs Read on it", look: atACLs},
	"TRANSACTIONAL_ID_AUTHORIZATION_FAILED": {remedy: grantRight + ". A transactional producer needs Write on its id", look: atACLs},
	"CLUSTER_AUTHORIZATION_FAILED":          {remedy: grantRight + ". An idempotent producer needs Write on some topic", look: atACLs},
	"ILLEGAL_SASL_STATE":                    {remedy: "the client starts SASL on a listener without it; correct its security.protocol or its port"},

	"UNKNOWN_TOPIC_OR_PARTITION": {remedy: "the topic or the partition does not exist; correct the client's name for it, or create it with ottla topics --create", look: atTopics},
	"UNKNOWN_TOPIC_ID":           {remedy: "the topic was deleted; create it again, or restart the client", look: atTopics},
	"INVALID_TOPIC_EXCEPTION":    {remedy: "the name is not a valid topic name, or it is that of an internal topic; correct it in the client"},
	"TOPIC_ALREADY_EXISTS":       {remedy: "make the client accept that the topic exists"},
	"INVALID_REPLICATION_FACTOR": {remedy: "ask for no more replicas than there are brokers, or start the missing brokers"},
	"LISTENER_NOT_FOUND":         {remedy: "give all brokers the same listener names in advertised.listeners", look: atEndpoints},
	"REBOOTSTRAP_REQUIRED":       {remedy: "the client expects another broker or cluster at this address; check advertised.listeners, and any proxy in between", look: atEndpoints},
	"NOT_LEADER_OR_FOLLOWER":     {remedy: seeCluster, look: atTopic},
	"LEADER_NOT_AVAILABLE":       {remedy: noneLeads, look: atTopic},
	"NOT_COORDINATOR":            {remedy: seeCluster},
	"COORDINATOR_NOT_AVAILABLE":  {remedy: noneLeads},
	"NOT_ENOUGH_REPLICAS":        {remedy: "unless the node names another cause, bring the missing replicas back into the ISR. A lower min.insync.replicas helps too, but one more failure can then lose acknowledged records", look: atTopic},

	"MESSAGE_TOO_LARGE":            {remedy: "send smaller records or batches, or raise the topic's max.message.bytes", look: atTopicSettings},
	"RECORD_LIST_TOO_LARGE":        {remedy: "send smaller batches, or raise the topic's segment.bytes", look: atTopicSettings},
	"INVALID_RECORD":               {remedy: "fix the producer's records; for example, a compacted topic needs a key in each", look: atTopicSettings},
	"INVALID_TIMESTAMP":            {remedy: "check the producer's clock and the unit of its timestamps, or the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms", look: atTopicSettings},
	"CORRUPT_MESSAGE":              {remedy: "for a producer, check its library and its network; for a consumer, see whether a replica is damaged", look: atTopic},
	"UNSUPPORTED_COMPRESSION_TYPE": {remedy: "upgrade the client, or choose another compression.type", look: atTopicSettings},
	"INVALID_REQUIRED_ACKS":        {remedy: "set the producer's acks to all, 1 or 0"},
	"POLICY_VIOLATION":             {remedy: "follow the node's reason, which names the rule. For example, a protected topic must first leave ottla.topic.protected.regex, and a mirror's topic takes writes only once it is promoted"},
	"OFFSET_OUT_OF_RANGE": {remedy: "the consumer asks for records that are deleted, or not yet written. It skips or repeats records, or with auto.offset.reset=none it stops. " +
		"Raise the topic's retention if it cannot keep up. ottla consumer-groups --reset-offsets gets it going again, and loses the records that it skips", look: atTopicSettings},

	"PRODUCER_FENCED":             {remedy: "give each running producer its own transactional.id; if there is only one, check that its transactions end within transaction.timeout.ms", look: atTransactions},
	"INVALID_PRODUCER_EPOCH":      {remedy: "give each running producer its own transactional.id; if there is only one, check that its transactions end within transaction.timeout.ms", look: atTransactions},
	"INVALID_TRANSACTION_TIMEOUT": {remedy: "lower the producer's transaction.timeout.ms, or raise the brokers' transaction.max.timeout.ms"},
	"INVALID_PRODUCER_ID_MAPPING": {remedy: "the transactional id has expired while the producer was idle; restart the producer, or raise transactional.id.expiration.ms"},
	"INVALID_TXN_STATE":           {remedy: "check that the producer writes only inside an open transaction, and ends it within transaction.timeout.ms", look: atTransactions},

	"INVALID_SESSION_TIMEOUT":     {remedy: "set the consumer's session.timeout.ms between the brokers' group.min.session.timeout.ms and group.max.session.timeout.ms"},
	"INCONSISTENT_GROUP_PROTOCOL": {remedy: "give all members a common partition.assignment.strategy, and other kinds of clients their own group.id", look: atGroup},
	"GROUP_MAX_SIZE_REACHED":      {remedy: "run fewer members, or raise the brokers' group.max.size, or group.consumer.max.size for the consumer protocol", look: atGroup},
	"GROUP_ID_NOT_FOUND":          {remedy: "no group has that id, or the group is of another type than the request needs; correct the id or the client's group.protocol", look: atGroups},
	"UNSUPPORTED_ASSIGNOR":        {remedy: "name an assignor of the brokers in the consumer's group.remote.assignor"},
	"INVALID_REGULAR_EXPRESSION":  {remedy: "change the pattern as the node's reason describes"},
	"FENCED_INSTANCE_ID":          {remedy: "give each running member its own group.instance.id", look: atGroup},
	"UNRELEASED_INSTANCE_ID":      {remedy: "give each running member its own group.instance.id; a restarted one can join once its old session has expired", look: atGroup},
	"UNKNOWN_MEMBER_ID":           {remedy: rejoining, look: atGroup},
	"ILLEGAL_GENERATION":          {remedy: rejoining, look: atGroup},
	"FENCED_MEMBER_EPOCH":         {remedy: rejoining, look: atGroup},
	"UNSTABLE_OFFSET_COMMIT":      {remedy: "an open transaction holds the group's offsets until it commits or times out; if that takes too long, read its producer's log", look: atGroup},
	"OFFSET_METADATA_TOO_LARGE":   {remedy: "commit less metadata with each offset, or raise the brokers' offset.metadata.max.bytes"},
	"INVALID_RECORD_STATE":        {remedy: "the consumer acknowledges records after their locks have expired; take fewer records at once, or raise the group's share.record.lock.duration.ms"},
	"UNSUPPORTED_VERSION":         {remedy: "the client uses a feature that is off in this cluster; turn it on with ottla features, or change the client's settings, such as group.protocol"},
}

// nodeRemedies has the reasons for which a node is refused by a mistake in its own set-up.
var nodeRemedies = map[condition.Reason]string{
	"INCONSISTENT_CLUSTER_ID": "that node was formatted for another cluster; correct its controllers' addresses, or set its directories aside, " +
		"and format new ones with this cluster's id and --no-initial-controllers",
	"DUPLICATE_BROKER_REGISTRATION": "two running brokers have the same node.id; stop the one that should not run, or give it its own id and directory",
	"UNSUPPORTED_VERSION":           "that node's release lacks a feature level of this cluster; upgrade the node",
}

func adviceFor(r condition.Refusal) advice {
	a := advices[r.Reason]
	switch {
	case r.Reason == "INVALID_PRODUCER_EPOCH" && r.TransactionalID == "":
		a = advice{remedy: "a producer starts a new epoch when it gives up records that timed out; look for what delays its writes"}
	case r.Reason == "GROUP_ID_NOT_FOUND" && strings.Contains(r.Request, "Delete"):
		a.remedy = "nothing was deleted; check the id, unless the group is meant to be gone"
	case r.Reason == "OFFSET_OUT_OF_RANGE" && r.Request == "DeleteRecords":
		a = advice{remedy: "nothing was deleted in that partition; name an offset up to its high watermark, or -1 for all records"}
	case r.Reason == "UNKNOWN_SERVER_ERROR" && r.Group != "" && strings.Contains(r.Detail, "MESSAGE_TOO_LARGE"):
		a.remedy = "raise max.message.bytes of the topic __consumer_offsets with ottla configs --alter, or make the group's subscriptions and assignment smaller"
	}
	a.remedy = cmp.Or(a.remedy, "the client's log has the message of this error; change the request or the setting that it names")
	return a
}

// next returns the arguments of the command that tells more about a refusal, or nil.
func (a advice) next(r condition.Refusal) []string {
	switch {
	case a.look == atACLs && r.User != "":
		return []string{"acls", "--list", "--principal", r.User}
	case a.look == atTopics:
		return []string{"topics", "--list"}
	case a.look == atTopic && r.Topic != "":
		return []string{"topics", "--describe", "--topic", r.Topic}
	case a.look == atTopicSettings && r.Topic != "":
		return []string{"configs", "--describe", "--all", "--topic", r.Topic}
	case a.look == atGroup:
		return explainGroup(r.Group)
	case a.look == atGroups:
		return []string{"groups", "--list"}
	case a.look == atTransactions:
		return []string{"transactions", "list"}
	case a.look == atQuotas:
		return []string{"configs", "--describe", "--entity-type", quotaEntity(r)}
	case a.look == atEndpoints:
		return []string{"cluster", "list-endpoints"}
	}
	return nil
}

// quotaEntity guesses the entity type on which the quota of a client is set.
func quotaEntity(r condition.Refusal) string {
	switch {
	case r.Reason == condition.ConnectedTooOften:
		return "ips"
	case r.User == "User:ANONYMOUS":
		return "clients"
	}
	return "users"
}
