package cli

import (
	"io"
	"net"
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

func TestRightsOnTheClusterAreNoRightsOnGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		for _, c := range []struct {
			operation string
			denials   int64
		}{{"ClusterAction", 0}, {"All", 1}} {
			w.logIn("admin", "secret")
			w.expect(t.Context(), "acls --add --allow-principal User:narrow --operation Describe --topic *", `exit 0`)
			w.expect(t.Context(), "acls --add --allow-principal User:narrow --cluster --operation "+c.operation, `exit 0`)
			time.Sleep(time.Second)
			w.logIn("narrow", "secret")
			for _, args := range []string{"consumer-groups --list", "transactions list"} {
				if output, _, seen := w.call(t.Context(), args); seen.denials.Load() != c.denials || !strings.HasSuffix(output, "exit 0\n") {
					t.Errorf("with %s, %s caused %d denials:\n%s", c.operation, args, seen.denials.Load(), output)
				}
			}
		}
	})
}

func TestAnAdminsListingOfGroupsDoesNotGrowWithTheTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		list := func() (string, int64) {
			output, _, seen := w.call(t.Context(), "consumer-groups --list")
			synctest.Wait() // the relay counts a response after the command has read it
			return output, seen.bytes.Load()
		}
		_, before := list()
		// The client skips its Metadata request for the brokers alone if a concurrent one was served first. The new
		// topic's name and its partitions each take more bytes than that response.
		const brokersAlone = 159 // for three brokers in memory
		w.expect(t.Context(), "topics --create --partitions 200 --topic "+strings.Repeat("w", 249), `exit 0`)
		time.Sleep(time.Second)
		if output, after := list(); after > before+brokersAlone || !strings.Contains(output, "g0\n") {
			t.Errorf("it received %d bytes, and before %d:\n%s", after, before, output)
		}
	})
}

func TestARefusedResetPrintsItsErrorOnce(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	c.Inject(ottlatest.Fault{API: "OffsetCommit", Error: "GROUP_AUTHORIZATION_FAILED"})
	line := "ottla consumer-groups --reset-offsets --group g --topic t --to-earliest --execute -b " + c.BootstrapServers()
	terminal, err := os.Create(filepath.Join(t.TempDir(), "terminal"))
	needs(t, err)
	defer terminal.Close()
	run(t.Context(), strings.Fields(line), strings.NewReader(""), terminal, terminal)
	shown, err := os.ReadFile(terminal.Name())
	needs(t, err)
	if strings.Count(string(shown), "partition t-0: ") != 1 {
		t.Errorf("a terminal shows:\n%s", shown)
	}
	if _, _, stderr := typed(t, line); !strings.Contains(stderr, "partition t-0: ") {
		t.Errorf("with standard output redirected, it shows:\n%s", stderr)
	}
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
		for _, delay := range []time.Duration{0, roundTrip} {
			w.way = way{delay: delay}
			for _, list := range []string{w.BootstrapServers() + "," + otherCluster, otherCluster + "," + w.BootstrapServers()} {
				w.vars["BROKERS"] = list
				w.expect(t.Context(), "topics --delete --topic t0", `(?s)belong to different clusters.*exit 1`)
			}
		}
		w.way = way{}
		w.vars["BROKERS"] = w.BootstrapServers()
		w.expect(t.Context(), "topics --create --topic where", `exit 0`)
	})
}

func TestComparingClustersDoesNotWaitForAFrozenBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		w.Node(3).Freeze()
		for _, state := range []string{"frozen", "fenced"} {
			began := time.Now()
			w.expect(t.Context(), "topics --list", `t0\n`)
			if took := time.Since(began); took > 10*time.Millisecond {
				t.Errorf("with a %s broker in the list, it took %v", state, took)
			}
			time.Sleep(20 * time.Second)
		}
	})
}

func TestHealthAdvisesToCorrectAListOfTwoClusters(t *testing.T) {
	t.Parallel()
	list := ottlatest.Start(t).BootstrapServers() + "," + ottlatest.Start(t).BootstrapServers()
	if output := awaitResult(t, "health -b "+list, 1, `2 different cluster ids.*correct the list`); strings.Contains(output, "format") {
		t.Errorf("it advises formatting:\n%s", output)
	}
}

// tunnelTo returns an address that forwards connections, as a load balancer or ssh -L does.
func tunnelTo(t *testing.T, address string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	needs(t, err)
	t.Cleanup(func() { l.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		node, err := net.Dial("tcp", address)
		if err != nil {
			return // the command fails
		}
		go func() {
			defer node.Close()
			_, _ = io.Copy(node, client)
		}()
		_, _ = io.Copy(client, node)
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go forward(client)
		}
	}()
	return l.Addr().String()
}

// untouchedAddress fails the test if anybody connects to it.
func untouchedAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	needs(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.Accept(); err == nil {
			t.Error("a command has connected to an address that only its file names")
			conn.Close()
		}
	}()
	return l.Addr().String()
}

func TestTheAddressWinsOverTheFileWithOneWarning(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Controllers(1), ottlatest.Topic("t", 1), ottlatest.User("shop", "secret"))
	login, err := os.ReadFile(loginFile(t, "shop", "secret"))
	needs(t, err)
	broker, controller := c.Addrs()[0], c.Controllers()[0].Addr()
	own := untouchedAddress(t)
	tunnel := tunnelTo(t, broker)
	warning := func(address string) string {
		return `Warning: the client's settings are for ` + own + `, but their login goes to ` + address + `\.\n$`
	}
	const perf = "ottla producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1"
	for _, key := range []string{"bootstrap.controllers", "bootstrap.servers"} {
		file := settingsFile(t, string(login)+key+"="+own)
		t.Setenv(admin.ConfigVariable, file)
		expectResult(t, "ottla topics --list -b "+broker, 0, `^t\n`+warning(broker))
		expectResult(t, "ottla topics --list -b "+tunnel, 0, `^t\n`+warning(tunnel))
		expectResult(t, "kafka-topics.sh --list --bootstrap-server "+tunnel+" --command-config "+file, 0, `^t\n`+warning(tunnel))
		expectResult(t, "ottla features describe --bootstrap-controller "+controller, 0, `^Feature.*`+warning(controller))
	}
	expectResult(t, "ottla __complete topics -b "+broker+" --topic t", 0, `^:4`) // it could not show the warning
	expectResult(t, perf+" --command-property bootstrap.servers="+tunnel, 0, `^1 records sent.*`+warning(tunnel))
	t.Setenv(admin.BootstrapVariable, tunnel)
	expectResult(t, "ottla topics --list", 0, `^t\n`+warning(tunnel))

	t.Setenv(admin.BootstrapVariable, "")
	t.Setenv(admin.ConfigVariable, settingsFile(t, string(login)+"bootstrap.servers="+broker+"\nbootstrap.controllers="+controller))
	expectResult(t, "ottla __complete topics -b "+broker+" --topic t", 0, `^t\n:4`)
	for _, line := range []string{"ottla topics --list -b " + broker, "ottla features describe --bootstrap-controller " + controller} {
		if code, _, errs := typed(t, line); code != 0 || errs != "" {
			t.Errorf("%s, at the file's own address: exit code %d and:\n%s", line, code, errs)
		}
	}
}

func TestASavedLoginWorksWithoutAQuorum(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Controllers(3), ottlatest.User("shop", "secret"))
	login, err := os.ReadFile(loginFile(t, "shop", "secret"))
	needs(t, err)
	t.Setenv(admin.ConfigVariable, settingsFile(t, string(login)+"default.api.timeout.ms=1000\nbootstrap.servers="+untouchedAddress(t)))
	at := " --bootstrap-controller " + c.Controllers()[0].Addr()
	awaitResult(t, "health"+at, 0, `^The quorum is healthy`)
	c.Controllers()[1].Kill()
	c.Controllers()[2].Kill()
	awaitResult(t, "health"+at, 1, `OUTAGE: No controller.*their login goes to`)
}

func TestTheFileOfAVariableNamesNoGroup(t *testing.T) {
	own, other := ottlatest.Start(t, ottlatest.Topic("t", 1)), ottlatest.Start(t, ottlatest.Topic("there", 1)).BootstrapServers()
	own.Produce("t", ottlatest.Record{Value: []byte("v")})
	file := filepath.Join(t.TempDir(), "client.properties")
	needs(t, os.WriteFile(file, []byte("group.id=billing\ntransactional.id=billing\nbootstrap.servers="+own.BootstrapServers()), 0o600))
	t.Setenv(admin.ConfigVariable, file)
	expectResult(t, "ottla producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1", 0, `transactional.id is ignored, because only OTTLA_COMMAND_CONFIG`)
	if _, out, errs := typed(t, "ottla topics --list -b "+other); out != "there\n" || strings.Contains(errs, "settings are for") {
		t.Errorf("a file without a login, at another address: %s%s", out, errs)
	}

	t.Setenv(admin.BootstrapVariable, own.BootstrapServers())
	const consumer = "ottla console-consumer --topic t --from-beginning --max-messages 1"
	expectResult(t, consumer, 0, `^v\n.*group.id is ignored, because only OTTLA_COMMAND_CONFIG`)
	expectResult(t, "ottla groups --list", 0, `^GROUP[^\n]*\nWarning`)
	expectResult(t, consumer+" --command-config "+file, 0, `^v\n`)
	expectResult(t, "ottla groups --list", 0, `\nbilling `)
}

func TestACommandThatConnectsToNothingIgnoresTheVariables(t *testing.T) {
	t.Setenv(admin.ConfigVariable, settingsFile(t, "security.protocol=SASL_SSL\nbootstrap.servers="+untouchedAddress(t)))
	for _, args := range []string{
		"topics --version", "consumer-groups --validate-regex a", "features version-mapping", "features feature-dependencies --feature group.version=1",
	} {
		if code, _, errs := typed(t, "ottla "+args); code != 0 || errs != "" {
			t.Errorf("%s: exit code %d and:\n%s", args, code, errs)
		}
	}
	expectResult(t, "ottla metadata-quorum recover", 1, `^Usage`)
}

func TestAConsumerDoesNotSkipRecordsForADeletedOffset(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	c.Produce("t", ottlatest.Record{Value: []byte("a")}, ottlatest.Record{Value: []byte("b")})
	at, cut := " -b "+c.BootstrapServers(), filepath.Join(t.TempDir(), "cut.json")
	requireResult(t, "consumer-groups --reset-offsets --group g --topic t --to-earliest --execute"+at, 0, "NEW-OFFSET")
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

func TestAToolGoesToTheClusterThatItsFileNames(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Controllers(1), ottlatest.Topic("staged", 1))
	brokers := settingsFile(t, "bootstrap.servers="+c.BootstrapServers())
	controllers := settingsFile(t, "bootstrap.controllers="+c.Controllers()[0].Addr())
	expectResult(t, "ottla topics --list --command-config "+brokers, 0, `^staged\n$`)
	expectResult(t, "ottla console-consumer --topic staged --exit-at-end --command-config "+brokers, 0, `^Processed`)
	expectResult(t, "ottla cluster list-endpoints --command-config "+controllers, 0, `\n101 .*controller`)
	expectResult(t, "ottla topics --delete --topic staged --command-config "+controllers, 1, `name only the controllers`)
	t.Setenv(admin.ConfigVariable, brokers)
	expectResult(t, "ottla topics --delete --topic staged", 0, `^Using `+c.BootstrapServers()+` from OTTLA_COMMAND_CONFIG\.\n$`)
}
