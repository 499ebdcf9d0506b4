package cli

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
)

// exitCase is a command line of which a part fails, or its only step. Under each name, its output must match cause.
type exitCase struct {
	own, kafka  int // the exit codes under Ottla's name, and under that of Kafka's script
	args, cause string
}

// denied matches the ways in which the tools name a missing right.
const denied = `(?i)authoriz|no ACL allows|lacks the permission`

// noScript is the exit code of a command that Kafka does not have.
const noScript = -1

// exitCases run as the user "limited" of limitedUser, while the only broker of topic solo is down. The prefix "narrow:"
// chooses that user instead. ">full" and ">closed" make standard output fail, and "<FILE" is standard input.
var exitCases = []exitCase{
	// Commands that change something fail under both names.
	{1, 1, "console-producer --topic t0 <three-lines", `1 of 3 records were not acknowledged`},
	{1, 1, "console-producer --topic t0 <huge-line", `a line of 6000000 bytes.*max.request.size.*1 of 2 records`},
	{1, 1, "console-producer --topic t0 --reader-property parse.key=yes", `use true or false`},
	{1, 1, "console-producer --topic hidden <three-lines", `3 of 3 records were not acknowledged`},
	{1, 1, "producer-perf-test --topic hidden --num-records 1 --record-size 1 --throughput -1", `1 of 1 records were not`},
	{1, 1, "delete-records --offset-json-file $DIR/cut.json", `compacted-0\terror.*t0-0\tlow_watermark`},
	{1, 1, "narrow: topics --create --topic other", denied},
	{1, 1, "topics --alter --topic t1,hidden --partitions 1", `left out: topic hidden`},
	{1, 1, "topics --delete --if-exists --topic absent,hidden", `left out: topic hidden`},
	{1, 1, "configs --alter --topic t1 --add-config retention.ms=1", denied},
	{1, 1, "narrow: client-metrics --alter --name m --interval 1000", denied},
	{1, 1, "narrow: client-metrics --delete --name m", denied},
	{1, 1, "narrow: acls --add --allow-principal User:a --topic a", denied},
	{1, 1, "acls --remove --topic hidden", `not confirmed`},
	{1, 1, "delegation-tokens --create --max-life-time-period -1", `DelegationTokenDisabled`},
	{1, 1, "consumer-groups --reset-offsets --group r0 --group r1 --topic t0 --to-earliest --execute", `r0 +t0.*group r1`},
	{1, 1, "consumer-groups --reset-offsets --group r0 --group running --topic t0 --to-earliest --execute", `is inactive.*r0 +t0`},
	{1, 1, "consumer-groups --reset-offsets --group unplanned --from-file $DIR/offsets.csv --execute", `No reset plan`},
	{1, 1, "consumer-groups --delete --group absent --group d1", `'d1' could not be deleted`},
	{1, 1, "consumer-groups --delete-offsets --group running --topic t0", `partition-level error`},
	{1, 1, "consumer-groups --delete-offsets --group r0 --topic absent --topic hidden", `topic hidden`},
	{1, 1, "share-groups --reset-offsets --group s0 --group r1 --topic t0 --to-earliest --execute", `s0 +t0.*group r1`},
	{1, 1, "share-groups --delete-offsets --group s0 --topic hidden", `hidden +Error`},
	{1, 1, "share-groups --delete --group d1", `could not be deleted`},
	{1, 1, "streams-groups --reset-offsets --group absent --all-input-topics --to-earliest --execute", `(?i)not found`},
	{1, 1, "streams-groups --delete --group d1", `could not be deleted`},
	{1, 1, "narrow: streams-groups --delete-offsets --group r0 --input-topic t0", denied},
	{1, 1, "leader-election --election-type preferred --path-to-json-file $DIR/solo.json", `failed for 1 of`},
	{1, 1, "reassign-partitions --execute --reassignment-json-file $DIR/solo.json", `broker 2 does not exist or is down`},
	{1, 1, "reassign-partitions --verify --reassignment-json-file $DIR/verify-$AS_KAFKA", `its throttle stays`},
	{1, 1, "reassign-partitions --cancel --reassignment-json-file $DIR/cancel-$AS_KAFKA", `its throttle stays`},
	{0, 0, "reassign-partitions --verify --reassignment-json-file $DIR/solo.json", `is completed`}, // it has no throttle
	{1, 1, "transactions abort --topic t0 --partition 0 --start-offset 0", `no open transaction`},
	{1, 1, "narrow: transactions forceTerminateTransaction --transactionalId x", denied},
	{1, 1, "features upgrade --feature group.version=9", `1 of 1 feature updates failed`},
	{1, 1, "features downgrade --feature group.version=9", `1 of 1 feature updates failed`},
	{1, 1, "features disable --feature metadata.version", `1 of 1 feature updates failed`},
	{1, 1, "cluster unregister --id 99", `NotRegistered`},
	{1, 1, "cluster unregister-controller --id 99", `NotRegistered`},
	{1, 1, "metadata-quorum add-controller", `node.id is not set`},
	{1, 1, "metadata-quorum remove-controller -i 99 -d AAAAAAAAAAAAAAAAAAA99A", `VoterNotFound`},
	{1, 1, "storage format --cluster-id AAAAAAAAAAAAAAAAAAA99A --config $DIR/absent", `absent`},
	{1, 1, "storage format --standalone --cluster-id AAAAAAAAAAAAAAAAAAA99A --config $DIR/broken-$AS_KAFKA", `I/O error`},
	{1, 1, "topics --alter --topic t0,absent --partitions 1", `topic absent does not exist`},
	{1, 1, "topics --alter --topic t0 --partitions 2 --config retention.ms=1", `cannot be combined with --config`},
	{1, 1, "consumer-groups --delete --all-groups --state Stable", `state`},
	{1, 1, "consumer-groups --reset-offsets --all-groups --all-topics --to-latest --type consumer --execute", `type`},
	{1, 1, "share-groups --delete --all-groups --state Stable", `state`},
	{1, 1, "configs --alter --topic t0 --add-config retention.ms=9000000,retention.ms=1", `given twice`},
	{1, 1, "acls --add --deny-principal user:a --topic a", `write "User:a"`},
	{1, 1, "acls --add --deny-principal User:a,User:b --topic a", `repeat the flag`},
	{1, 1, "server $DIR/absent", `absent`},

	// Commands that only read keep the codes of Kafka's scripts.
	{1, 0, "topics --list >full", `no space left`},
	{1, 0, "topics --describe --topic t0,hidden", `Topic: t0.*left out: topic hidden`},
	{1, 1, "topics --describe --topic t0,t1", `Topic: t0.*topic t1`},
	{1, 0, "configs --describe --topic hidden", `left out`},
	{1, 1, "narrow: client-metrics --list", denied},
	{1, 1, "narrow: client-metrics --describe", denied},
	{1, 1, "narrow: acls --list", denied},
	{1, 1, "delegation-tokens --describe", `DelegationTokenDisabled`},
	{1, 0, "get-offsets --topic t0,solo", `t0:0:.*skipped partition solo-0`},
	{1, 0, "get-offsets --topic-partitions t0:0,absent:0", `topic absent does not exist`},
	{1, 0, "topics --describe --topic t0,absent", `topic absent does not exist`},
	{1, 0, "log-dirs --describe", `from brokers 1`},
	{1, 0, "broker-api-versions", `id: 1`},
	{1, 1, "log-dirs --describe --broker-list 1,2", `broker 2`},
	{1, 0, "consumer-groups --describe --group g0", `the lag is unknown`},
	{1, 0, "consumer-groups --describe --group r0 --group absent", `absent`},
	{1, 0, "consumer-groups --reset-offsets --group g0 --group r0 --all-topics --to-latest", `r0 +t0.*solo-0`},
	{1, 0, "consumer-groups --reset-offsets --group g0 --group r0 --all-topics --to-latest --export --dry-run", `export is incomplete`},
	{1, 0, "consumer-groups --validate-regex (", `is invalid`},
	{1, 1, "share-groups --describe --group s0 --group absent", `absent`},
	{1, 1, "streams-groups --describe --group absent", `(?i)not found`},
	{1, 0, "console-consumer --topic hidden", `the consumer stopped`},
	{1, 0, "console-consumer --topic t0 --from-beginning >full", `no space left`},
	{1, 1, "console-consumer --topic hidden --exit-at-end", denied},
	{1, 1, "console-share-consumer --topic t0 --group r1", denied},
	{1, 0, "consumer-perf-test --topic t1 --num-records 1 --timeout 100", `Exiting before`},
	{1, 1, "reassign-partitions --generate --topics-to-move-json-file $DIR/topics.json --broker-list 1", `Proposed.*topic hidden`},
	{1, 0, "reassign-partitions --verify --preserve-throttles --reassignment-json-file $DIR/other.json", `rather than`},
	{1, 1, "narrow: reassign-partitions --list", denied},
	{1, 1, "transactions describe --transactional-id absent", `absent`},
	{1, 1, "transactions describe-producers --topic solo --partition 0", `solo-0`},
	{1, 1, "transactions find-hanging --topic solo", `solo-0`},
	{1, 1, "narrow: metadata-quorum describe --status", denied},
	{1, 0, "metadata-shell --snapshot $METADATA cat /absent", `absent`},
	{1, 0, "metadata-shell --snapshot $METADATA <shell-lines", `absent`},
	{1, 0, "dump-log --files $DIR/three-lines", `Ignoring unknown file`},
	{1, 0, "dump-log --files $DIR/00000000000000000000.log", `invalid bytes`},
	{1, 1, "storage info --config $DIR/absent", `absent`},
	{1, 0, "consumer-groups --list >full", `no space left`},
	{1, 0, "share-groups --list >full", `no space left`},
	{1, 0, "streams-groups --list --state >full", `no space left`},
	{1, 0, "groups --list >full", `no space left`},
	{1, 0, "transactions list >full", `no space left`},
	{1, 1, "broker-api-versions >full", `no space left`},
	{1, 1, "cluster api-versions >full", `no space left`},
	{1, 0, "cluster cluster-id >full", `no space left`},
	{1, 0, "cluster list-endpoints >full", `no space left`},
	{1, 0, "features describe >full", `no space left`},
	{1, 0, "features version-mapping >full", `no space left`},
	{1, 1, "features feature-dependencies --feature absent=1", `absent`},
	{1, 0, "storage version-mapping >full", `no space left`},
	{1, 1, "storage feature-dependencies --feature absent=1", `absent`},
	{1, 0, "storage random-uuid >full", `no space left`},

	// These are success: what was to be removed is absent, or a consumer has ended as its user wanted.
	{0, 0, "consumer-groups --delete --group absent", `GroupIdNotFound`},
	{0, 0, "consumer-groups --delete-offsets --group absent --topic t0", `does not exist`},
	{0, 0, "consumer-groups --delete-offsets --group r0 --topic absent", `UnknownTopic`},
	{0, 0, "topics --delete --if-exists --topic absent", ``},
	{0, 0, "acls --remove --force --topic absent", ``},
	{0, 0, "configs --alter --topic t0 --delete-config retention.bytes", `Completed`},
	{0, 0, "console-consumer --topic t1 --timeout-ms 100", `no record arrived`},
	{0, 0, "console-consumer --topic t0 --from-beginning >closed", `standard output is closed`},
	{0, 0, "share-groups --delete --group absent", `GroupIdNotFound`},
	{0, 0, "streams-groups --delete --group absent", `GroupIdNotFound`},
	{0, 0, "topics --list >closed", ``},
	{0, 0, "dump-log --files $METADATA/__cluster_metadata-0/00000000000000000000.log >closed", ``},

	// Ottla's own commands.
	{1, noScript, "health", `solo-0`},
	{1, noScript, "explain partition t1-0 >full", `no space left`},
	{1, noScript, "explain group g0", `solo`},
	{1, noScript, "explain topic solo", `Left out: the clients: broker 2`},
	{1, noScript, "narrow: explain user limited", `need Describe on the cluster`},
	{1, noScript, "explain broker 1 >full", `no space left`},
	{1, noScript, "explain quorum >full", `no space left`},
	{1, noScript, "explain problems >full", `no space left`},
	{1, noScript, "narrow: explain access User:a Read --topic t0", denied},
	{1, noScript, "init $DIR/one $DIR/two", `(?i)host`},
	{1, noScript, "install-files", `from`},
	{1, noScript, "install-wait $DIR/absent", `absent`},
	{1, noScript, "kubernetes configure ottla", `pod-index`},
	{1, noScript, "kubernetes apply ottla", `2 arg`}, // with all arguments, a test in a pod would contact its Kubernetes
	{1, noScript, "kubernetes renew", `1 arg`},
	{1, noScript, "narrow: users add app", denied},
	{1, noScript, "narrow: users remove limited", denied},
	{1, noScript, "compare-replicas --topic solo", `solo`},
	{1, noScript, "rebalance", `hidden`},
	{1, noScript, "cluster safe-to-stop --id 1", `cannot tell`},
	{1, noScript, "metadata-quorum recover", `Usage`},
	{1, noScript, "storage check $DIR/absent", `absent`},
	{1, noScript, "migrate check $DIR/absent", `absent`},
	{1, noScript, "ready $DIR/absent", `absent`},
	{1, noScript, "container kafka-ready 2 1 --config $DIR/limited", `2`},
	{1, noScript, "container configure --absent", `absent`},
	{1, noScript, "container launch --absent", `absent`},
	{1, noScript, "container strimzi --absent", `absent`},
	{1, noScript, "backup run --once --topics ( --store file://$DIR/store", `missing closing`}, // it waits a minute for a partition; see package backup
	{1, noScript, "backup list --store file://$DIR/empty", `(?i)no backup|no checkpoint`},
	{1, noScript, "backup verify --store file://$DIR/empty", `(?i)no backup|no checkpoint`},
	{1, noScript, "backup restore --store file://$DIR/empty", `(?i)no backup|no checkpoint`},
	{1, noScript, "backup expire --keep 1h --store file://$DIR/empty", `(?i)no backup|no checkpoint`},
	{1, noScript, "backup apply-retention --at 1ms --store file://$DIR/empty", `(?i)no backup|no checkpoint`},
	{1, noScript, "narrow: mirror list", denied},
	{1, noScript, "narrow: mirror create --mirror m --topics t0 --source $BROKER", denied},
	{1, noScript, "mirror alter --mirror absent --topics t0", `absent`},
	{1, noScript, "mirror apply-retention --mirror absent", `absent`},
	{1, noScript, "mirror delete --mirror absent", `absent`},
	{1, noScript, "mirror describe --mirror absent", `absent`},
	{1, noScript, "mirror failover --mirror absent", `absent`},
	{1, noScript, "mirror pause --mirror absent", `absent`},
	{1, noScript, "mirror plan --mirror absent", `absent`},
	{1, noScript, "mirror promote --mirror absent", `absent`},
	{1, noScript, "mirror resume --mirror absent", `absent`},
	{1, noScript, "mirror verify --mirror absent", `absent`},
	{1, noScript, "version >full", `no space left`},
}

// allCommands leaves out the root, help and completion.
func allCommands(parent *cobra.Command) (all []*cobra.Command) {
	for _, cmd := range parent.Commands() {
		if cmd.Name() != "help" && cmd.Name() != "completion" {
			all = append(append(all, cmd), allCommands(cmd)...)
		}
	}
	return all
}

func TestEveryCommandHasAnExitCase(t *testing.T) {
	root := newRoot(&command.Streams{})
	covered := map[*cobra.Command][]string{}
	for _, c := range exitCases {
		words := strings.Fields(strings.TrimPrefix(c.args, "narrow:"))
		cmd, _, _ := root.Find(words)
		covered[cmd] = append(covered[cmd], words...)
	}
	for _, cmd := range allCommands(root) {
		if cmd.HasSubCommands() {
			continue
		}
		if command.JobOf(cmd) == "" {
			t.Errorf("%s does not say what its exit code means; call command.Declare", cmd.CommandPath())
		}
		if covered[cmd] == nil {
			t.Errorf("add %s to exitCases", cmd.CommandPath())
		}
		for _, action := range []string{"create", "alter", "add", "remove", "delete", "delete-offsets", "reset-offsets", "list", "describe", "generate", "verify"} {
			isAction := cmd.Flags().Lookup(action) != nil && command.DialectOf(cmd) == command.JoptSimple
			if isAction && !slices.Contains(covered[cmd], "--"+action) {
				t.Errorf("add %s --%s to exitCases", cmd.CommandPath(), action)
			}
		}
	}
}

func TestExitCodeZeroMeansThatTheWholeJobIsDone(t *testing.T) {
	t.Parallel()
	vars := partlyBrokenCluster(t)
	var running sync.WaitGroup
	defer running.Wait()
	for _, c := range exitCases {
		for asKafka, want := range map[bool]int{false: c.own, true: c.kafka} {
			if want == noScript {
				continue
			}
			running.Go(func() {
				code, output := c.run(t, vars, asKafka)
				if code != want || !regexp.MustCompile("(?s)"+c.cause).MatchString(output) {
					t.Errorf("%s (as Kafka's script: %t): want exit code %d and %s, got %d and:\n%s", c.args, asKafka, want, c.cause, code, excerpt(output))
				}
			})
		}
	}
}

// partlyBrokenCluster starts the cluster of exitCases, and returns their variables.
func partlyBrokenCluster(t *testing.T) map[string]string {
	c := ottlatest.Start(t, append(limitedUser(), ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.LogLevel(slog.LevelError+1),
		ottlatest.Setting("share.coordinator.state.topic.min.isr", "1"), ottlatest.Setting("transaction.state.log.min.isr", "1"),
		ottlatest.Setting("offsets.topic.num.partitions", "1"), ottlatest.Setting("min.insync.replicas", "1"))...)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"three-lines": "a\n" + strings.Repeat("b", 2<<20) + "\nc\n",
		"huge-line":   strings.Repeat("a", 6_000_000) + "\nb\n",
		"shell-lines": "cat /absent\nls /\n",
		"offsets.csv": "r0,t0,0,0\n",
		"cut.json":    `{"partitions":[{"topic":"t0","partition":0,"offset":0},{"topic":"compacted","partition":0,"offset":0}]}`,
		"solo.json":   `{"partitions":[{"topic":"solo","partition":0,"replicas":[2]}]}`,
		"other.json":  `{"partitions":[{"topic":"t0","partition":0,"replicas":[2]}]}`,
		"topics.json": `{"topics":[{"topic":"hidden"},{"topic":"t0"}]}`,

		"broken-false": brokenDisk(dir, "a"),
		"broken-true":  brokenDisk(dir, "b"),

		"00000000000000000000.log": "torn",
	} {
		needs(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	needs(t, os.Mkdir(filepath.Join(dir, "empty"), 0o700))
	for _, user := range []string{"admin", "limited", "narrow"} {
		needs(t, os.Rename(loginFile(t, user, "secret"), filepath.Join(dir, user)))
	}
	broker := c.Node(1).Addr()
	at := fmt.Sprintf(" -b %s --command-config %s/admin", broker, dir)
	for _, topic := range []string{"t0", "t1", "hidden", "compacted --config cleanup.policy=compact"} {
		requireResult(t, "topics --create --replica-assignment 1 --topic "+topic+at, 0, "")
	}
	requireResult(t, "topics --create --replica-assignment 2 --topic solo"+at, 0, "")
	for _, topic := range []string{"verify-false", "verify-true", "cancel-false", "cancel-true"} { // each run clears its throttle
		requireResult(t, "topics --create --replica-assignment 2 --config leader.replication.throttled.replicas=0:2 --topic "+topic+at, 0, "")
		plan := fmt.Sprintf(`{"partitions":[{"topic":%q,"partition":0,"replicas":[2]}]}`, topic)
		needs(t, os.WriteFile(filepath.Join(dir, topic), []byte(plan), 0o600))
	}
	requireResult(t, "consumer-groups --reset-offsets --to-earliest --execute --group g0 --topic solo"+at, 0, "")
	requireResult(t, "consumer-groups --reset-offsets --to-earliest --execute --group r0 --group d1 --topic t0"+at, 0, "")
	requireResult(t, "share-groups --reset-offsets --to-earliest --execute --group s0 --topic t0"+at, 0, "")
	requireResult(t, "transactions forceTerminateTransaction --transactionalId x"+at, 0, "")
	c.Produce("t0", ottlatest.Record{Value: []byte("v")})
	c.Node(2).Stop()

	var member sync.WaitGroup
	t.Cleanup(member.Wait)
	member.Go(func() {
		run(t.Context(), strings.Fields("ottla console-consumer --topic t0 --group running"+at), nil, io.Discard, io.Discard)
	})
	awaitResult(t, "consumer-groups --describe --state --group running"+at, 0, "Stable")
	return map[string]string{"DIR": dir, "BROKER": broker, "METADATA": filepath.Join(c.Node(101).Dir(), "data")}
}

// brokenDisk returns a controller's file whose second log directory cannot be read.
func brokenDisk(dir, first string) string {
	return "process.roles=controller\nnode.id=1\nlisteners=C://localhost:9093\ncontroller.listener.names=C\n" +
		"controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=" + dir + "/" + first + "," + dir + "/offsets.csv/broken\n"
}

// failingOutput is a standard output whose writes fail.
type failingOutput struct{ err error }

func (o failingOutput) Write([]byte) (int, error) { return 0, o.err }

func (c exitCase) run(t *testing.T, vars map[string]string, asKafka bool) (code int, output string) {
	var stdout, stderr timedOutput
	var words []string
	var out io.Writer = &stdout
	user, input := "limited", []byte{}
	vars = maps.Clone(vars)
	vars["AS_KAFKA"] = fmt.Sprint(asKafka)
	for _, word := range strings.Fields(os.Expand(c.args, func(name string) string { return vars[name] })) {
		switch {
		case word == "narrow:":
			user = "narrow"
		case word == ">full":
			out = failingOutput{syscall.ENOSPC}
		case word == ">closed":
			out = failingOutput{syscall.EPIPE}
		case strings.HasPrefix(word, "<"):
			input, _ = os.ReadFile(filepath.Join(vars["DIR"], word[1:])) // without it, the output lacks the cause
		default:
			words = append(words, word)
		}
	}
	cmd, _, _ := newRoot(&command.Streams{}).Find(words)
	if cmd.Flag("bootstrap-server") != nil && !slices.Contains(words, "--snapshot") {
		words = append(words, "--bootstrap-server", vars["BROKER"])
		if cmd.Flag("command-config") != nil {
			words = append(words, "--command-config", filepath.Join(vars["DIR"], user))
		}
	}
	args := append([]string{"ottla"}, words...)
	if asKafka {
		args = append([]string{command.KafkaName(cmd) + ".sh"}, words[1:]...)
	}
	code = run(t.Context(), args, strings.NewReader(string(input)), out, &stderr)
	return code, string(stdout.text) + string(stderr.text)
}
