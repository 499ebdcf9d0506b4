package setup

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestANewBrokerIsComparedWithWhicheverBrokersRun(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.TLS(), ottlatest.Setting("log.retention.ms", "-1"))
	from := filepath.Join(newCluster(t, "a b c"), "a")
	write(t, filepath.Join(from, brokersFile), strings.Join(c.Addrs(), "\n"))
	write(t, filepath.Join(from, caFile), read(t, property([]byte(read(t, c.ClientFile())), "ssl.truststore.location")))
	cfg, err := config.Load("", []byte(read(t, filepath.Join(from, settingsFile))))
	check(t, err)
	expect := func(outage string, isCompared bool) {
		t.Helper()
		for _, mayDiffer := range []bool{false, true} {
			var out strings.Builder
			in := &installation{from: from, mayDiffer: mayDiffer, out: &out}
			refusal := in.compareWithCluster(t.Context(), cfg)
			check(t, in.plan.apply())
			text := fmt.Sprint(&out, refusal)
			if strings.Contains(text, "log.retention.ms=-1") != isCompared || (refusal != nil) != (isCompared && !mayDiffer) {
				t.Errorf("%s, a broker with a shorter retention and --different-settings=%t: %q", outage, mayDiffer, text)
			}
		}
	}
	expect("without an outage", true)
	c.Node(1).Kill()
	expect("without the first broker", true)
	c.Node(1).Start()
	c.Node(2).Kill()
	expect("without the last broker", true)
	c.ActiveController().Kill()
	expect("without a controller too", true)
	c.Node(1).Kill()
	expect("without any broker", false)
}
