package cli

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A cluster that runs is asked over the wire, a quorum that lost its majority controller by controller. What is said of partitions and brokers in
// all kinds of trouble is in sim/testdata/explain.
func TestExplainRunning(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(3), ottlatest.Topic("orders", 2))
	var controllers []string
	for _, n := range c.Controllers() {
		controllers = append(controllers, n.Addr())
	}
	all := strings.Join(controllers, ",")
	says := func(want string, args ...string) {
		t.Helper()
		var out, errs strings.Builder
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
			out.Reset()
			if run(t.Context(), append([]string{"ottla"}, args...), nil, &out, &errs) == 0 && regexp.MustCompile(want).MatchString(out.String()) {
				return
			}
		}
		t.Fatalf("%v does not say %s:\n%s%s", args, want, out.String(), errs.String())
	}
	says(`^orders-1 is led by broker 1, .* All is well\.\n$`, "explain", "partition", "orders-1", "--bootstrap-server", c.BootstrapServers())
	says(`^Broker 1 runs\. It has 2 replicas, leads 2`, "explain", "broker", "1", "--bootstrap-controller", all)
	says(`^orders-0 is led by broker 1`, "explain", "partition", "orders-0", "--snapshot", c.Brokers()[0].Dir()+"/data")
	says(`^0\n1\nid\nname\n$`, "metadata-shell", "--bootstrap-server", c.BootstrapServers(), "ls", "/image/topics/byName/orders")
	says(`leads the quorum in epoch \d+\. 3 of 3 voters follow it; 2 are needed\.\nWhat the metadata log says about it:\n(.*\n)*  offset \d+ .* controller 10\d leads epoch \d+ with the votes of [\d,]+\n$`,
		"explain", "quorum", "--bootstrap-server", c.BootstrapServers())

	active := c.ActiveController()
	var followers []*ottlatest.Node
	for _, n := range c.Controllers() {
		if n != active {
			followers = append(followers, n)
		}
	}
	followers[0].Kill()
	says(`2 of 3 voters follow it; 2 are needed\.\nDEGRADED: .*\n  - controller 10\d has not fetched (for \d+s|in this epoch): .*\n  - 2 of 3 voters are left, and the quorum needs 2`, "explain", "quorum", "--bootstrap-controller", all)
	followers[1].Kill()
	says(`No controller that responds has a leader\. 1 of the 3 voters respond; an election needs 2\.\n(  - .*\n)*  - \S+ runs, in epoch \d+, and knows no leader\n(.*\n)*  Fix: start 1 more of the controllers`,
		"explain", "quorum", "--bootstrap-controller", all)
	// The survivor alone knows the voter set.
	says(`1 of the 3 voters respond; an election needs 2`, "explain", "quorum", "--bootstrap-controller", active.Addr())
}
