package cli

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestOnlyAChangeThatIsSafeToRepeatSurvivesALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		const scram = "configs --alter --user u "
		for _, c := range []struct {
			api        kmsg.Key
			args, want string
		}{
			{kmsg.CreateTopics, "topics --create --topic a --if-not-exists", `^exit 0`},
			{kmsg.CreateTopics, "topics --create --topic b", `(?s)may still take effect.*exit 1`},
			{kmsg.AlterUserSCRAMCredentials, scram + "--add-config SCRAM-SHA-256=[password=p]", `(?s)Completed.*exit 0`},
			{kmsg.AlterUserSCRAMCredentials, scram + "--delete-config SCRAM-SHA-256", `(?s)may still take effect.*exit 1`},
		} {
			var isLost atomic.Bool
			w.way.loses = func(key int16) bool { return key == c.api.Int16() && isLost.CompareAndSwap(false, true) }
			w.expect(t.Context(), c.args, c.want)
		}
	})
}

func TestListingGroupsCausesNoDenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.expect(t.Context(), "acls --add --allow-principal User:narrow --operation Describe --topic *", `exit 0`)
		time.Sleep(time.Second)
		w.logIn("narrow", "secret")
		for _, args := range []string{"consumer-groups --list", "transactions list"} {
			if output, _, seen := w.call(t.Context(), args); seen.denials.Load() > 0 || !strings.HasSuffix(output, "exit 0\n") {
				t.Errorf("%s caused %d denials:\n%s", args, seen.denials.Load(), output)
			}
		}
		w.Node(3).Stop() // the listing still follows the coordinators
		w.expect(t.Context(), "consumer-groups --list", `^g0\ng1\ng2\nexit 0`)
	})
}

func TestTwoClustersInOneListAreAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		w.other = ottlatest.Start(t, ottlatest.InMemory())
		w.vars["BROKERS"] = w.Addrs()[0] + "," + otherCluster
		for _, versions := range []*kversion.Versions{nil, kversion.V2_7_0()} {
			w.way = way{delay: roundTrip, versions: versions} // so the second address overtakes the first
			w.expect(t.Context(), "topics --create --topic where", `(?s)belong to different clusters.*exit 1`)
		}
		w.vars["BROKERS"] = w.BootstrapServers()
		w.expect(t.Context(), "topics --create --topic where", `exit 0`)
	})
}

func TestTheFileOfAVariableStaysWithItsClusterAndNamesNoGroup(t *testing.T) {
	own, other := ottlatest.Start(t, ottlatest.Topic("t", 1)), ottlatest.Start(t).BootstrapServers()
	own.Produce("t", ottlatest.Record{Value: []byte("v")})
	file := filepath.Join(t.TempDir(), "client.properties")
	needs(t, os.WriteFile(file, []byte("group.id=billing\ntransactional.id=billing\nbootstrap.servers="+own.BootstrapServers()), 0o600))
	t.Setenv(admin.ConfigVariable, file)
	const refused, perf = `settings in OTTLA_COMMAND_CONFIG are for`, "ottla producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1"
	for _, line := range []string{
		"ottla topics --list", "ottla topics --list -b " + other, "ottla features --bootstrap-controller " + other + " describe",
		perf + " --command-property bootstrap.servers=" + other,
	} {
		expectResult(t, line, 1, refused)
	}
	expectResult(t, "ottla topics --list -b "+other+" --command-config "+file, 0, ``)
	expectResult(t, perf, 0, `transactional.id is ignored, because only OTTLA_COMMAND_CONFIG`)
	t.Setenv(admin.BootstrapVariable, other)
	expectResult(t, "ottla topics --list", 1, refused)

	t.Setenv(admin.BootstrapVariable, own.BootstrapServers())
	const consumer = "ottla console-consumer --topic t --from-beginning --max-messages 1"
	expectResult(t, consumer, 0, `^v\n.*group.id is ignored, because only OTTLA_COMMAND_CONFIG`)
	expectResult(t, "ottla groups --list", 0, `^GROUP[^\n]*\nWarning`)
	expectResult(t, consumer+" --command-config "+file, 0, `^v\n`)
	expectResult(t, "ottla groups --list", 0, `\nbilling `)
}

func TestACommandThatConnectsToNothingIgnoresTheVariables(t *testing.T) {
	t.Setenv(admin.ConfigVariable, settingsFile(t, "bootstrap.servers="+otherCluster))
	for _, args := range []string{
		"topics --version", "consumer-groups --validate-regex a", "features version-mapping", "features feature-dependencies --feature group.version=1",
	} {
		expectResult(t, "ottla "+args, 0, ``)
	}
	expectResult(t, "ottla metadata-quorum recover", 1, `^Usage`)
	expectResult(t, "ottla features describe", 1, `settings in OTTLA_COMMAND_CONFIG are for`)
}

func TestAConsumerDoesNotSkipRecordsForADeletedOffset(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	c.Produce("t", ottlatest.Record{Value: []byte("a")}, ottlatest.Record{Value: []byte("b")})
	at, cut := " -b "+c.BootstrapServers(), filepath.Join(t.TempDir(), "cut.json")
	awaitResult(t, "consumer-groups --reset-offsets --group g --topic t --to-earliest --execute"+at, 0, "NEW-OFFSET")
	needs(t, os.WriteFile(cut, []byte(`{"partitions":[{"topic":"t","partition":0,"offset":1}]}`), 0o600))
	expectResult(t, "ottla delete-records --offset-json-file "+cut+at, 0, "low_watermark: 1")
	consumer := "ottla console-consumer --topic t --exit-at-end" + at
	expectResult(t, consumer+" --partition 0 --offset 0", 1, "starts at offset 1, so offset 0 was deleted")
	expectResult(t, consumer+" --group g", 1, "starts at offset 1, so offset 0 was deleted")
	expectResult(t, consumer+" --partition 0 --offset earliest", 0, "^b\nProcessed")
	expectResult(t, consumer+" --group g --from-beginning", 0, "^b\nProcessed")
	expectResult(t, "ottla topics --list --topic ^(?!_).*"+at, 1, "no lookahead")
	expectResult(t, "ottla console-consumer --exit-at-end --include ^(?!_).*"+at, 1, "no lookahead")
}
