//go:build interop && linux

package clientsuites

import (
	"path/filepath"
	"regexp"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/bench/beside"
)

// franzGoDamage matches the checks of the tests that pass records through a chain of groups.
var franzGoDamage = regexp.MustCompile(`(saw double offset|body not what was expected|records had wrong body|unexpected out of order key|` +
	`produced offsets out of order|got \d+ (unique )?keys != exp|got key \d+ != exp|key \d+ missing|rejected key \d+ appeared).*`)

// franzGo runs the tests of the package kgo. Its unit tests cannot be told from the others, so they run too.
func franzGo(b *bed) runner {
	b.useFsyncs()
	b.launch(append(brokersWithSASL(), beside.Member{ID: 101, Controller: beside.FreePort}), append(saslSettings,
		"group.share.delivery.count.limit=10", // as in its own CI: TestShareGroupETL can release a record five times
		"group.consumer.min.heartbeat.interval.ms=1000", "group.consumer.heartbeat.interval.ms=1000")...)
	client, err := b.cluster.Client()
	b.must(err)
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(b.t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "user", Password: "password", Mechanism: kadm.ScramSha256, Iterations: 4096}})
	b.must(err)
	b.must(altered.Error())

	b.env = append(b.env, "KGO_SEEDS="+plainBootstrap, "KGO_LOG_LEVEL=none",
		"KGO_TEST_SCRAM_SEEDS="+saslBootstrap, "KGO_TEST_SCRAM=user:password", "KGO_TEST_OAUTH_SEEDS="+saslBootstrap)
	return func(pattern string) results {
		cmd := b.command(b.sources+"/suite.test", "-test.v", "-test.timeout=20m", "-test.parallel=8", "-test.run="+pattern)
		cmd.Dir = filepath.Join(b.sources, "pkg", "kgo")
		return b.record("suite", cmd, goResults)
	}
}
