package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

// slowResponseNotice is what any command may print on a busy machine.
var slowResponseNotice = regexp.MustCompile(`(?m)^Waiting for \S+ to respond to \w+\.\n`)

// expectResult runs a command once. The pattern is for standard output followed by standard error.
func expectResult(t *testing.T, line string, wantCode int, pattern string) {
	t.Helper()
	code, out, errs := typed(t, line)
	if code != wantCode || !regexp.MustCompile("(?s)"+pattern).MatchString(out+slowResponseNotice.ReplaceAllString(errs, "")) {
		t.Errorf("%s: want exit code %d and %s, got %d and:\n%s%s", line, wantCode, pattern, code, out, errs)
	}
}

func TestVariablesAreTheDefaultsOfTheConnectionFlags(t *testing.T) {
	secured := ottlatest.Start(t, ottlatest.Topic("here", 1), ottlatest.User("shop", "secret"))
	other := ottlatest.Start(t, ottlatest.Topic("there", 1)) // which refuses any login
	t.Setenv(admin.BootstrapVariable, secured.BootstrapServers())
	t.Setenv(admin.ConfigVariable, loginFile(t, "shop", "secret"))
	expectResult(t, "ottla topics --list", 0, `^here\n$`)
	expectResult(t, "ottla topics --list -b "+secured.BootstrapServers(), 0, `^here\n$`)
	expectResult(t, "ottla topics --list -b "+other.BootstrapServers(), 0, `^there\nOTTLA_COMMAND_CONFIG is not used`)
	expectResult(t, "ottla producer-perf-test --topic there --num-records 1 --record-size 1 --throughput -1 --command-property bootstrap.servers="+
		other.BootstrapServers(), 0, `OTTLA_COMMAND_CONFIG is not used`)
	other.AwaitRecords("there", 1)
	const producer = "ottla console-producer --topic here --command-property bootstrap.servers="
	expectResult(t, producer+other.BootstrapServers(), 1, `choose the cluster with --bootstrap-server`)
	expectResult(t, producer+secured.BootstrapServers(), 0, `^Using`)
	file := filepath.Join(t.TempDir(), "other.properties")
	needs(t, os.WriteFile(file, []byte("bootstrap.servers="+other.BootstrapServers()), 0o600))
	expectResult(t, "ottla topics --list --command-config "+file, 1, `choose the cluster with --bootstrap-server`)
	expectResult(t, "ottla topics --list --command-config "+file+" -b "+other.BootstrapServers(), 0, `^there\n$`)
	expectResult(t, "ottla topics --create --topic new", 0, `Using \S+ from OTTLA_BOOTSTRAP_SERVER`)
	expectResult(t, "ottla metadata-quorum describe --status", 0, `^ClusterId`)
	expectResult(t, "ottla health", 0, `^Healthy`)
	expectResult(t, "ottla __complete topics --topic h", 0, `^here\n:4`)
	expectResult(t, "ottla topics --help", 0, `OTTLA_BOOTSTRAP_SERVER.*OTTLA_COMMAND_CONFIG`)
	expectResult(t, "kafka-topics.sh --list", 1, `--bootstrap-server is required`)
	expectResult(t, "kafka-topics.sh --list --bootstrap-server "+other.BootstrapServers(), 0, `^there\n$`)
}

func TestMistakesGetShortAnswers(t *testing.T) {
	expectResult(t, "ottla produce", 1, `did you mean console-producer\?`)
	expectResult(t, "ottla topics --lsit", 1, `^unknown flag --lsit\n[^\n]*\n[^\n]*--help[^\n]*\n$`)
	expectResult(t, "ottla topics --delete --topic t --json", 1, `^--json needs --list or --describe`)
	expectResult(t, "ottla console-consumer --topic t --tail 1 --command-property group.id=g", 1, `^--tail cannot be combined with a group`)
	expectResult(t, "ottla console-consumer --topic t --since 1h --group g", 1, `^--since cannot be combined with a group`)
	expectResult(t, "ottla console-consumer --topic t --since yesterday", 1, `^--since: value`)
}

func TestCompletionOffersOnlyNamesThatStayText(t *testing.T) {
	t.Parallel()
	at := " -b " + ottlatest.Start(t, ottlatest.Topic("t", 1)).BootstrapServers()
	requireResult(t, "consumer-groups --reset-offsets --group g1 --group g$(id) --group g;id --topic t --to-earliest --execute"+at, 0, "NEW-OFFSET")
	awaitResult(t, "__complete consumer-groups"+at+" --group g", 0, `^g1\n:4`)
	awaitResult(t, "__complete explain partition"+at+" t", 0, `^t-0\n:4`)
	expectResult(t, "ottla __complete topics -b "+silentAddress(t)+" --topic t", 0, `^:4`)
}

func TestJSON(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.TopicWith("t", 1, map[string]string{"retention.ms": "-1"}),
		ottlatest.User("shop", "hunter2"), ottlatest.Allow("shop", "Read", ottlatest.OnTopic("t")))
	at := " -b " + c.BootstrapServers() + " --command-config " + c.ClientFile()
	c.Produce("t", ottlatest.Record{}, ottlatest.Record{})
	requireResult(t, "consumer-groups --reset-offsets --group g --topic t --to-earliest --execute"+at, 0, "NEW-OFFSET")
	for line, want := range map[string]string{
		"topics --list --exclude-internal":                    `{"items":[{"topic":"t"}],"error":null}`,
		"topics --describe --topic t":                         `"partitions":[{"partition":0,"leader":1,"replicas":[1],"isr":[1],"elr":[],"lastKnownElr":[],"adding":[],"removing":[]}]`,
		"topics --describe --unavailable-partitions":          `{"items":[],"error":null}`,
		"topics --describe --topic absent":                    `{"items":[],"error":"`,
		"groups --list":                                       `{"group":"g","type":"classic","state":"Empty"`,
		"consumer-groups --list":                              `{"group":"g",`,
		"share-groups --list":                                 `{"items":[],"error":null}`,
		"consumer-groups --describe --group g":                `{"topic":"t","partition":0,"offset":0,"end":2,"lag":2,"member":null,"error":null}`,
		"consumer-groups --describe --group g --group absent": `"coordinator":null,"assignor":null,"epoch":null,"members":null,"partitions":null,"error":"Group absent not found."},{"group":"g"`,
		"get-offsets --topic t --time 9999999999999":          `"offset":null,"error":null`,
		"configs --describe --topic t":                        `{"entity":{"topics":"t"},"configs":[{"name":"retention.ms","value":"-1"`,
		"configs --describe --topic absent":                   `"error":"it does not exist"`,
		"configs --describe --broker 1 --all":                 `{"name":"sasl.jaas.config","value":null`,
		"configs --describe --user shop":                      `"name":"SCRAM-SHA-512","value":"iterations=`,
		"acls --list --principal User:shop":                   `"name":"t","patternType":"LITERAL","principal":"User:shop","host":"*","operation":"READ"`,
		"metadata-quorum describe":                            `"leader":1,"epoch":1`,
	} {
		code, out, errs := typed(t, "ottla "+line+" --json"+at)
		var compact bytes.Buffer
		err := json.Compact(&compact, []byte(out))
		if err != nil || !strings.Contains(compact.String(), want) || strings.Contains(out, "hunter2") || code != strings.Count(line, "absent") {
			t.Errorf("%s: want %s, got exit code %d, %v and:\n%.2000s%s", line, want, code, err, out, errs)
		}
	}
}

func TestTheConsumerReadsARange(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 2), ottlatest.Topic("empty", 2))
	for i := range 5 {
		c.Produce("t", ottlatest.Record{Value: fmt.Append(nil, i), Timestamp: time.Now().Add(time.Duration(i-5) * time.Hour)})
	}
	consumer := "ottla console-consumer -b " + c.BootstrapServers() + " --formatter-property line.separator=, "
	for _, step := range [][2]string{
		{"--topic t --tail 2 --exit-at-end", "3,4,"},
		{"--topic t --tail 2 --max-messages 1", "3,"},
		{"--topic t --tail 99 --partition 0 --max-messages 1", "0,"},
		{"--include t|empty --tail 99 --exit-at-end", "0,1,2,3,4,"},
		{"--topic t --since 150m --exit-at-end", "3,4,"},
		{"--topic t --since 150m --max-messages 1", "3,"},
		{"--topic t --since 1m --exit-at-end", ""},
		{"--topic t --exit-at-end", ""},
		{"--topic t --exit-at-end --command-property auto.offset.reset=by_duration:PT90M", "4,"},
		{"--topic t --partition 0 --offset 4 --exit-at-end", "4,"},
		{"--topic empty --from-beginning --exit-at-end", ""},
		{"--topic t --group g --from-beginning --exit-at-end --max-messages 2", "0,1,"},
		{"--topic t --group g --exit-at-end", "2,3,4,"},
		{"--topic t --group g --from-beginning --exit-at-end", ""},
	} {
		expectResult(t, consumer+step[0], 0, "^"+step[1]+"Processed")
	}
	expectResult(t, consumer+"--topic absent --exit-at-end", 1, "topic absent")
	expectResult(t, consumer+"--topic t --partition 0 --offset 6 --exit-at-end", 1, "offset 6 is past its end, 5")
	expectResult(t, consumer+"--topic t --group new --exit-at-end --command-property auto.offset.reset=none", 1, "no valid offset")
	expectResult(t, consumer+"--topic t --group new --exit-at-end", 0, "^Processed")
	c.Produce("t", ottlatest.Record{Value: []byte("between")})
	expectResult(t, consumer+"--topic t --group new --exit-at-end", 0, "^between,Processed")
}

// The remote tier's quota empties the responses, and sets no throttle time.
func TestTheConsumerDoesNotTakeAnEmptyResponseForTheEnd(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t,
		ottlatest.Setting("remote.log.storage.system.enable", "true"), ottlatest.Setting("ottla.remote.storage.url", "file://"+t.TempDir()),
		ottlatest.Setting("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
		ottlatest.Setting("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
		ottlatest.Setting("remote.log.manager.task.interval.ms", "50"), ottlatest.Setting("remote.log.manager.fetch.max.bytes.per.second", "1"),
		ottlatest.Setting("log.retention.check.interval.ms", "50"), ottlatest.Setting("log.initial.task.delay.ms", "0"),
		ottlatest.TopicWith("t", 1, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1"}))
	at := " --topic t -b " + c.BootstrapServers()
	for i := range 3 {
		c.Produce("t", ottlatest.Record{Value: []byte("v")})
		awaitResult(t, "get-offsets --time earliest-local"+at, 0, fmt.Sprint("t:0:", i+1))
	}
	expectResult(t, "ottla console-consumer --from-beginning --exit-at-end --command-property default.api.timeout.ms=2000"+at, 1, "has returned nothing at offset")
}

// The last offset below the last stable one is aborted, and its marker lies behind an open transaction.
func TestTheConsumerEndsWhereNoRecordMarksTheEnd(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	begin := func(id string) *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		needs(t, err)
		t.Cleanup(client.Close)
		needs(t, client.BeginTransaction())
		needs(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr())
		return client
	}
	needs(t, begin("committed").EndTransaction(t.Context(), kgo.TryCommit))
	aborted := begin("aborted")
	begin("open")
	needs(t, aborted.EndTransaction(t.Context(), kgo.TryAbort))
	at := " --topic t -b " + c.BootstrapServers()
	awaitResult(t, "get-offsets"+at, 0, "t:0:5")
	consumer := "ottla console-consumer --from-beginning --exit-at-end --timeout-ms 30000" + at
	expectResult(t, consumer, 0, "^committed\naborted\nopen\nProcessed")
	expectResult(t, consumer+" --isolation-level read_committed", 0, "^committed\nProcessed")
	expectResult(t, consumer+" --isolation-level read_committed --group g", 0, "^committed\nProcessed")
}

// The cleaner removes the last batch below an open transaction, so read_committed gets empty responses.
func TestTheConsumerEndsInAGapOfCompaction(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Setting("log.cleaner.backoff.ms", "50"),
		ottlatest.TopicWith("t", 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}))
	clients := map[string]*kgo.Client{}
	for i, id := range []string{"aborted", "open", "aborted"} {
		if clients[id] == nil {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
			needs(t, err)
			t.Cleanup(client.Close)
			needs(t, client.BeginTransaction())
			clients[id] = client
		}
		r := &kgo.Record{Topic: "t", Key: []byte(id), Value: []byte(id), Timestamp: time.Now().Add(time.Duration(i-3) * time.Minute)}
		needs(t, clients[id].ProduceSync(t.Context(), r).FirstErr())
	}
	needs(t, clients["aborted"].EndTransaction(t.Context(), kgo.TryAbort))
	consumer := "console-consumer --from-beginning --exit-at-end --topic t -b " + c.BootstrapServers()
	awaitResult(t, consumer, 0, "^open")
	expectResult(t, "ottla "+consumer+" --isolation-level read_committed", 0, "^Processed")
}
