//go:build interop && linux

package clientsuites

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

// librdkafkaLogins are the settings of the tests that need SASL, by their numbers.
var librdkafkaLogins = map[string]string{
	"0135": "sasl.mechanism=PLAIN\nsasl.username=user\nsasl.password=password\n",
	"0142": "sasl.mechanism=OAUTHBEARER\nenable.sasl.oauthbearer.unsecure.jwt=true\nsasl.oauthbearer.config=principal=admin\n",
}

// librdkafkaDamage matches the failures of test_msgver and test_consume_msgs, and of the checks of a single record.
var librdkafkaDamage = regexp.MustCompile(`(Verification of \d+ received messages failed|did not match message|consume_msgs: .*: \d+ failures|Incorrect key format|has empty key).*`)

// librdkafkaPattern selects a test's file, whose other tests run with it.
func librdkafkaPattern(test string) string { return "^" + test[:4] }

// librdkafka runs the tests that need a broker, with a group protocol for the consumers.
func librdkafka(protocol string) func(*bed) runner {
	return func(b *bed) runner {
		// Several controllers would need a super user, whom the tests of ACLs could not deny.
		b.launch(append(brokersWithSASL(), beside.Member{ID: 101, Controller: beside.FreePort}), append(saslSettings,
			"num.partitions=4", "default.replication.factor=3", "group.share.min.record.lock.duration.ms=1000",
			"connections.max.reauth.ms=20000", // 0142 gives tokens half of it, and renews none while a share member waits 5 s for its assignment
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
			"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")...)
		b.awaitCoordinators() // 0113 fails if its consumer meets NOT_COORDINATOR, as it does on a new cluster of Kafka too
		b.env = append(b.env, "BROKERS="+plainBootstrap, "TEST_CONSUMER_GROUP_PROTOCOL="+protocol,
			"LD_LIBRARY_PATH="+b.sources+"/src:"+b.sources+"/src-cpp")
		return func(pattern string) results {
			together, alone := b.librdkafkaFiles(protocol, pattern)
			all := b.runLibrdkafka(together)
			maps.Copy(all, b.runLibrdkafka(alone))
			return all
		}
	}
}

// runLibrdkafka gives each file a process of its own, because a failure can end the process.
func (b *bed) runLibrdkafka(files []string) results {
	const lanes = 12 // the tests mostly wait
	all := results{}
	var mu sync.Mutex
	var running errgroup.Group
	running.SetLimit(lanes)
	for _, file := range files {
		number := file[:4]
		settings := "bootstrap.servers=" + plainBootstrap + "\n"
		if login, ok := librdkafkaLogins[number]; ok {
			settings = "bootstrap.servers=" + saslBootstrap + "\nsecurity.protocol=SASL_PLAINTEXT\n" + login
		}
		cmd := b.command("./test-runner", "-L", "-S")
		cmd.Dir = filepath.Join(b.sources, "tests")
		cmd.Env = append(cmd.Env, "TESTS="+number, "RDKAFKA_TEST_CONF="+b.writeFile(number+".conf", settings))
		running.Go(func() error {
			found := b.record(number, cmd, librdkafkaResults)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, found)
			return nil
		})
	}
	b.must(running.Wait())
	return all
}

// librdkafkaFiles returns the tests' files, with the long ones first. It leaves out those for librdkafka's own
// mock of a broker. Share groups have their own protocol, so their files run only with the classic one.
// 0081 must run alone: for a moment it makes broker 1 compact every topic, which then refuses records without a key.
func (b *bed) librdkafkaFiles(protocol, pattern string) (together, alone []string) {
	paths, err := filepath.Glob(filepath.Join(b.sources, "tests", "0*-*.c*"))
	b.must(err)
	for _, path := range slices.Backward(paths) {
		switch file := strings.ReplaceAll(filepath.Base(path), "-", "_"); { // like the name of its first test
		case !regexp.MustCompile(pattern).MatchString(file), strings.Contains(file, "_mock"):
		case protocol != "classic" && strings.Contains(file, "share_"):
		case file[:4] == "0081":
			alone = append(alone, file)
		case slices.Contains([]string{"0077", "0098", "0113", "0142"}, file[:4]):
			together = slices.Insert(together, 0, file)
		default:
			together = append(together, file)
		}
	}
	return together, alone
}
