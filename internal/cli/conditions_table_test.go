package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// trait is what a command form needs or does.
type trait int

const (
	changes    trait = 1 << iota
	controller       // it needs the active controller
	ownClient        // a client that cannot run in virtual time
	chatty           // its round trips depend on records, or on polling
	toEnd            // it has --exit-at-end, and may receive a tenth more bytes than with --max-messages
)

// form is one way to call a command, and what it prints if it works. Forms run at the same time, so each change
// has objects of its own, or is one that the cluster refuses. $TOPICS and $GROUPS are the sizes of the fixture.
// The address and the login go at the end, or in the place of $FLAGS.
type form struct {
	args, want string
	traits     trait
}

var forms = []form{
	{"topics --list", `(t\d+\n){$TOPICS}`, 0},
	{`topics --describe --topic t\d+|solo`, `solo\tPartition: 0.*\n(Topic: t\d+.*\n(\t.*\n){3}){$TOPICS}`, 0},
	{"topics --create --topic new --replication-factor 1", `Created topic new`, changes | controller},
	{"topics --create --topic t0", `errors.TopicExistsException: `, changes | controller},
	{"topics --alter --topic grow --partitions 4", `exit 0`, changes | controller},
	{"topics --delete --topic old0,old1,old2", `exit 0`, changes | controller},
	{`get-offsets --topic t\d+|solo`, `(t\d+:0:\d+\n.*:1:0\n.*:2:0\n){$TOPICS}`, 0},
	{"get-offsets --topic t0 --partitions 0 --time max-timestamp", `t0:0:\d\n`, 0},
	{"delete-records --offset-json-file $DIR/cut.json", `cut-0\tlow_watermark: 1\n.*cut-1\tlow_watermark: 1\n.*cut-2\tlow_watermark: 1\n`, changes},
	{"configs --describe --entity-type topics", `(?s)(configs for topic t\d+ .*){$TOPICS}`, 0},
	{"configs --describe --entity-type brokers", `(?s)broker 1 are.*broker 2 are.*Default configs`, 0},
	{"configs --describe --entity-type groups", `(Dynamic configs for group g\d+ are:\n){$GROUPS}`, 0},
	{"configs --describe --entity-type users", `exit 0`, 0},
	{"configs --alter --topic t0 --add-config retention.ms=999999999", `Completed`, changes | controller},
	{"configs --alter --user nobody --delete-config SCRAM-SHA-256", `errors.ResourceNotFoundException: `, changes | controller},
	{"client-metrics --describe", `exit 0`, 0},
	{"client-metrics --alter --name m --interval 1000", `Altered`, changes | controller},
	{"acls --list --topic a --topic b", `exit 0`, 0},
	{"acls --add --allow-principal User:a --topic a --topic b", `exit 0`, changes | controller},
	{"acls --remove --force --topic c --topic d", `exit 0`, changes | controller},
	{"users add app", `SCRAM|the brokers' listeners`, changes},
	{"users remove nobody", `has no password, ACL or quota`, changes | controller},
	{"delegation-tokens --describe", `errors.(UnsupportedByAuthentication|DelegationTokenDisabled)Exception`, 0},
	{"groups --list", `(g\d+ +Classic.*\n){$GROUPS}`, 0},
	{"groups --list --share", `TYPE +PROTOCOL *\ns\d +Share`, 0},
	{"consumer-groups --list", `(g\d+\n){$GROUPS}`, 0},
	{"consumer-groups --describe --all-groups", `(?s)(\ng\d+ +solo +0 +0 .*? t0 +0 +0 +5 +5 .*?){$GROUPS}`, 0},
	{"consumer-groups --describe --all-groups --state", `(?s)(\ng\d+ [^\n]*Empty.*?){$GROUPS}`, 0},
	{"consumer-groups --reset-offsets $RESET --all-topics --shift-by 1 --execute", `(r\d+ +t0 +0 +1\n.*\n.*\n){$GROUPS}`, changes},
	{"consumer-groups --reset-offsets --group g0 --group r0 --all-topics --to-latest --dry-run", `r0 +t0 +0 +5`, 0},
	{"consumer-groups --delete-offsets --group e0 --topic t0", `(t0 .*Successful.*\n){3}`, changes},
	{"consumer-groups --delete --group d0 --group d1 --group d2", `'d0, d1, d2'\) was successful`, changes},
	{"share-groups --describe --group s0", `s0 +t0 +0 `, 0},
	{"share-groups --dropped --group s0 --topic t0 --position-file $DIR/position", `exit 0`, 0},
	{"share-groups --reset-offsets --group s1 --topic t0 --to-latest --execute", `s1 +t0 +0 +5`, changes},
	{"streams-groups --describe --all-groups", `exit 0`, 0},
	{"transactions list", `\nx0 .*\n`, 0},
	{"transactions list --transactional-id-pattern x0", `State\s*\nx0 .*\n[^x]`, 0},
	{"transactions describe --transactional-id x0", `x0 .*Empty`, 0},
	{"transactions describe-producers --topic t0 --partition 0", `ProducerId`, 0},
	{"transactions find-hanging --topic t0", `exit 0`, 0},
	{"transactions abort --topic t0 --partition 2 --start-offset 0", `no open transaction`, changes},
	{"transactions forceTerminateTransaction --transactionalId x1", `exit 0`, changes},
	{"log-dirs --describe", `"broker":1.*"broker":2`, 0},
	{"leader-election --election-type preferred --topic moved --partition 0", `Valid replica`, changes | controller},
	{"reassign-partitions --list", `exit 0`, controller},
	{"reassign-partitions --generate --topics-to-move-json-file $DIR/topics.json --broker-list 1,2", `Proposed.*\n.*"moved"`, 0},
	{"reassign-partitions --execute --additional --throttle 1000000 --reassignment-json-file $DIR/move.json", `Successfully started`, changes | controller},
	{"reassign-partitions --execute --additional --disallow-replication-factor-change --reassignment-json-file $DIR/same.json", `(?s)replication factor.*exit 1`, changes | controller},
	{"reassign-partitions --verify --reassignment-json-file $DIR/plan.json", `(?s)(t\d+-0 is completed.*){$TOPICS}Clearing topic-level.*exit 0`, changes | controller},
	{"reassign-partitions --cancel --reassignment-json-file $DIR/plan.json", `(?s)Clearing topic-level.*exit 0`, changes | controller},
	{"rebalance --dry-run", `(?i)broker +.*replicas`, controller},
	{"compare-replicas --topic t.*", `Partitions: \d+ equal, 0 different`, chatty},
	{"broker-api-versions", `id: 2 .* -> \(`, 0},
	{"cluster api-versions", `id: 2 .* -> \(`, 0},
	{"cluster cluster-id", `Cluster ID`, 0},
	{"cluster list-endpoints", `\n2 .*unfenced`, 0},
	{"cluster list-endpoints --include-fenced-brokers", `\n3 .*fenced`, 0},
	{"cluster unregister --id 99", `errors.BrokerIdNotRegisteredException`, changes | controller},
	{"cluster unregister-controller --id 99", `NotRegisteredException|does not support`, changes | controller},
	{"cluster safe-to-stop --id 101", `Node 101 is not safe to stop`, controller},
	{"container kafka-ready 2 $READY", `exit 0`, 0},
	{"features describe", `Feature: metadata.version`, 0},
	{"features upgrade --feature group.version=1 --dry-run", `can be upgraded`, changes | controller},
	{"features downgrade --feature transaction.version=1 --dry-run", `can be downgraded`, changes | controller},
	{"features disable --feature group.version --dry-run", `can be disabled`, changes | controller},
	{"metadata-quorum describe --status", `LeaderId: +101`, controller},
	{"metadata-quorum --bootstrap-controller $CONTROLLERS describe --replication", `101 .*Leader`, controller},
	{"metadata-quorum --command-config $DIR/controller.properties add-controller", `errors.DuplicateVoterException: .*nothing to do`, changes | controller},
	{"metadata-quorum remove-controller -i 99 -d AAAAAAAAAAAAAAAAAAA99A", `errors.VoterNotFoundException: `, changes | controller},
	{"metadata-shell $FLAGS ls /image", `topics`, controller},
	{"health", `(?m)^(Healthy|Unhealthy|Cannot tell)`, chatty},
	{"explain group r0", `Total lag: [45]`, chatty},
	{"explain topic t0", `(?s)Topic t0 has 3 partitions.*Groups that.* r0 `, chatty},
	{"explain user ANONYMOUS", `connections`, 0},
	{"explain access User:a Read --topic t0", `User:a`, 0},

	{"explain problems", `(?i)condition|problem|broker`, ownClient | controller},
	{"explain broker 1", `(?i)broker 1`, ownClient | controller},
	{"explain partition t0-0", `t0-0`, ownClient | controller},
	{"explain quorum", `101`, ownClient | controller},
	{"migrate check $DIR/controller.properties", `(?i)blocker`, ownClient | controller},
	{"console-producer --topic sink", `exit 0`, ownClient | changes | controller},
	{"console-consumer --topic t0 --from-beginning --max-messages 5", `total of 5 `, ownClient},
	{"console-consumer --topic big --from-beginning --exit-at-end --formatter org.apache.kafka.tools.consumer.NoOpMessageFormatter", `total of $BIG messages\nexit 0`, ownClient | toEnd},
	{"console-share-consumer --topic t0 --group s0 --max-messages 1", `total of 1 `, ownClient | changes},
	{"producer-perf-test --topic sink --num-records 1 --record-size 1 --throughput -1", `1 records sent`, ownClient | changes | controller},
	{"consumer-perf-test --topic t0 --num-records 5 --timeout 100000", `, 5, `, ownClient},
	{"backup run --once --topics t0 --groups g0 --store file://$DIR/new", `exit 0`, ownClient},
	{"backup verify --store file://$DIR/store", `exit 0`, ownClient},
	{"backup restore --dry-run --rename t0=copy --store file://$DIR/store", `copy`, ownClient | controller},
	{"backup apply-retention --dry-run --at 1ms --store file://$DIR/store", `exit 0`, ownClient},
	{"mirror list", `exit 0`, ownClient},
	{"mirror create --dry-run --mirror m --topics t0 --source $BROKER", `(?i)this cluster|same cluster|security.protocol|broker 3`, ownClient},
	{"mirror alter --mirror absent --topics t0", `absent`, ownClient | controller},
	{"mirror apply-retention --mirror absent", `absent`, ownClient | controller},
	{"mirror delete --mirror absent", `absent`, ownClient | controller},
	{"mirror describe --mirror absent", `absent`, ownClient},
	{"mirror failover --mirror absent", `absent`, ownClient | controller},
	{"mirror pause --mirror absent", `absent`, ownClient | controller},
	{"mirror plan --mirror absent", `absent`, ownClient},
	{"mirror promote --mirror absent", `absent`, ownClient | controller},
	{"mirror resume --mirror absent", `absent`, ownClient | controller},
	{"mirror verify --mirror absent", `absent`, ownClient},
}

// condition is a state of the cluster, or of the way to it.
type condition struct {
	name          string
	scale         int
	secured       bool
	way           way
	hasBigBatches bool // the topic big has 15 MB
	always        bool // it runs without the tag thorough too
	arrange       func(w *world)
	// meanwhile runs when the commands have found their leaders and coordinators, and before they reach broker 3.
	meanwhile func(w *world)
	// wait is what a command may take in virtual time besides its round trips.
	wait time.Duration
	// instead replaces the wanted output of the forms that have a trait, or of all without one.
	instead string
	of      trait
	orUsual bool // in a secured cluster, the usual output is right too
	// except replaces that of the forms that start with a text.
	except map[string]string
}

var allWell = map[string]string{"health": `(?s)^Healthy.*exit 0`, "explain problems": `(?s)Healthy.*exit 0`}

// These forms need an API or a field that came with Kafka 4.0 or later, or with one of 2.8 to 3.9.
var (
	since40 = []string{
		"reassign-partitions --execute --additional --disallow", "transactions list --transactional-id-pattern", "cluster list-endpoints --include",
		"share-groups --(describe|reset)", "console-share-consumer",
	}
	since28 = []string{
		"get-offsets .*max-timestamp", "explain topic", "groups --list --share", "share-groups --dropped",
		"client-metrics --describe", "cluster (unregister|safe-to-stop)", "explain quorum", "features .*--dry-run", "metadata-(shell|quorum [^-])",
		"metadata-quorum --command", "transactions (list|describe|abort|find)",
	}
)

// kraft39 adds the APIs of KRaft to those that Kafka 3.9 serves with ZooKeeper.
func kraft39() *kversion.Versions {
	versions := kversion.V3_9_0()
	for key, highest := range map[kmsg.Key]int16{
		kmsg.DescribeQuorum: 2, kmsg.FetchSnapshot: 1, kmsg.UnregisterBroker: 0, kmsg.ListConfigResources: 0,
		kmsg.DescribeTopicPartitions: 0, kmsg.AddRaftVoter: 0, kmsg.RemoveRaftVoter: 0,
	} {
		versions.SetMaxKeyVersion(key.Int16(), highest)
	}
	return versions
}

// refusing adds to wanted that some forms say that the cluster is too old.
func refusing(starts []string, wanted map[string]string) map[string]string {
	for _, start := range starts {
		wanted[start] = `does not support`
	}
	return wanted
}

var conditions = []condition{
	{name: "healthy", except: map[string]string{"health": `(?s)Healthy.*exit 0`}},
	{name: "ten times the size", scale: 10},
	{name: "a silent first address", always: true, arrange: (*world).addSilentAddress, wait: time.Second},
	{name: "a dead broker", always: true, arrange: (*world).killBroker, wait: 3 * time.Second, except: map[string]string{
		"consumer-groups --describe --all-groups$":   `(?s)(\ng\d+ +solo +0 +0 +- +- .*? t0 +0 +0 +5 +5 .*?){$GROUPS}solo-0: no leader.*exit 1`,
		"consumer-groups --reset-offsets --group g0": `(?s)r0 +t0 +0 +5.*group g0: partition solo-0: no leader`,
		"health":        `(?s)Unhealthy.*solo-0.*exit 1`,
		"explain topic": `(?s)retention.ms=[^\n]*; not counting broker 3\n.*started, not counting broker 3.*Groups that.* r0 `,
		"reassign-partitions --execute --additional --throttle": `(?s)Successfully started.*broker 3 is down.*exit 0`,
	}},
	{name: "a frozen broker", arrange: func(w *world) { w.Node(3).Freeze() }, wait: 18 * time.Second},
	{name: "the first address is cut off from the controller", always: true, arrange: (*world).cutOffFirstAddress, wait: 10 * time.Second},
	{name: "leaders and coordinators move", wait: 10 * time.Second, meanwhile: func(w *world) {
		w.Node(3).Stop()
		w.Node(3).Start()
	}},
	{
		name: "no active controller", arrange: func(w *world) { w.Node(101).Kill() }, wait: 2 * time.Minute,
		of: controller, instead: `active controller|connection refused`,
		except: map[string]string{"console-producer": `still waiting for an acknowledgement|exit 0`},
	},
	{name: "ACLs that allow some items", secured: true, arrange: func(w *world) { w.logIn("limited", "secret") }, wait: time.Second, except: map[string]string{
		"topics --describe":                       `(?s)Topic: t0\tTopicId.*Topic: t2\tTopicId.*TopicAuthorizationException: topic t1: .*exit 1`,
		"topics --delete":                         `(?s)topic old1: .*Deleted topic old0, old2\..*TopicAuthorizationException.*exit 1`,
		"configs --describe --entity-type topics": `(?s)topic t2 are.*TopicAuthorizationException: .*topic t1: .*exit 1`,
		`consumer-groups --reset-offsets \$RESET`: `(?s)r0 +t0 +2 +0\nr2 +t0 +0 +1.*GroupAuthorizationException: group r1: .*exit 1`,
		"consumer-groups --delete --group":        `(?s)'d1' could not be deleted due to: \S*GroupAuthorizationException.*successfully: 'd0'd2'`,
		"reassign-partitions --generate":          `(?s)Proposed.*"moved".*TopicAuthorizationException: topic hidden: `,
		"reassign-partitions --(verify|cancel)":   `(?s)TopicAuthorizationException: topic t1: .*Changed the throttle of topic t0, t2`,
		"rebalance":                               `TOPIC_AUTHORIZATION_FAILED.*hidden`,
	}},
	{
		name: "300 ms away with TLS and SCRAM", secured: true, way: way{hasTLS: true, delay: 300 * time.Millisecond}, wait: 4 * time.Second, except: allWell,
		arrange: func(w *world) {
			if !w.isVirtual { // explain then connects to the other brokers only after the first has responded
				w.vars["BROKERS"] = w.vars["BROKER"]
			}
		},
	},
	{name: "a narrow link", hasBigBatches: true, way: way{bytesPerSecond: 2_000_000}, wait: time.Second, except: allWell},
	{name: "a quota", hasBigBatches: true, arrange: (*world).setQuota},
	{
		name: "a slow login", secured: true, way: way{loginDelay: 11 * time.Second}, wait: 4*11*time.Second + time.Second, except: allWell,
		arrange: func(w *world) { w.logIn("admin", "secret", "request.timeout.ms=60000") },
	},
	{name: "the APIs of Kafka 3.9", always: true, way: way{versions: kraft39()}, except: refusing(since40, map[string]string{})},
	{name: "the APIs of Kafka 2.7", way: way{versions: kversion.V2_7_0()}, except: refusing(slices.Concat(since40, since28), map[string]string{
		"groups --list$": `(g\d+ +Unknown.*\n){$GROUPS}`, "metadata-quorum --bootstrap-controller": `does not serve`,
	})},
	{
		name: "rights to one prefix", secured: true, arrange: func(w *world) { w.logIn("narrow", "secret") }, wait: time.Second,
		instead: refusal.String(), orUsual: true, except: map[string]string{
			"(consumer-)?groups --list$":                `^(GROUP.*\n)?(g\d.*\n){$GROUPS}exit 0`,
			"(transactions list|groups --list --share)": `^\w+.*\nexit 0`,
			"consumer-groups --describe --all-groups$":  `(?s)(\ng\d+ +t0 +0 +0 +5 +5 .*?){$GROUPS}`,
		},
	},
	{name: "a wrong password", secured: true, arrange: func(w *world) { w.logIn("limited", "wrong") }, wait: time.Second, instead: `(?i)authentication.failed`},
	{name: "no login", secured: true, arrange: func(w *world) { w.logIn("", "") }, wait: time.Second, instead: `is SASL missing|set security.protocol`},
	{
		name: "a controller's port", arrange: func(w *world) { w.vars["BROKERS"] = w.Node(101).Addr() },
		instead: `(?i)controller`, wait: time.Second,
		except: map[string]string{"delegation-tokens": `UnknownServerException`}, // as at Kafka's controller
	},
}

func TestEveryCommandThatContactsAClusterHasAForm(t *testing.T) {
	root := newRoot(&command.Streams{})
	covered := map[*cobra.Command]bool{}
	offline := []form{{args: "features version-mapping"}, {args: "features feature-dependencies"}, {args: "metadata-quorum recover"}}
	for _, f := range slices.Concat(forms, offline) {
		cmd, _, _ := root.Find(strings.Fields(f.args))
		covered[cmd] = true
	}
	for pending := root.Commands(); len(pending) > 0; pending = slices.Concat(pending[1:], pending[0].Commands()) {
		if cmd := pending[0]; !cmd.HasSubCommands() && cmd.Flag("bootstrap-server") != nil && !covered[cmd] {
			t.Errorf("add %s to forms", cmd.CommandPath())
		}
	}
}
