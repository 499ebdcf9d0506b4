package requests

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestOnlyASharedInterBrokerAddressIsReported(t *testing.T) {
	t.Parallel()
	onlyOurs(t)
	for interBroker, isReported := range map[string]bool{"PLAINTEXT": false, "LOCAL": true} {
		nodes, ports := servertest.Combined(t, 2), servertest.FreePorts(t, 2)
		var servers []*servertest.Server
		for i, n := range nodes {
			own := ",PLAINTEXT://" + n.Bootstrap + ",CONTROLLER://" + n.Controller
			n.Set(t, fmt.Sprint("listeners=LOCAL://127.0.0.1:", ports[i], own), fmt.Sprint("advertised.listeners=LOCAL://127.0.0.1:", ports[0], own),
				"listener.security.protocol.map=LOCAL:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name="+interBroker)
			n.Format(t)
			servers = append(servers, n.Launch(t))
		}
		for _, s := range servers {
			s.WaitFor(t, "Kafka Server started")
		}
		const report = "brokers 1,2 advertise the same address"
		if isReported {
			servers[0].WaitFor(t, report)
			continue
		}
		out, err := exec.CommandContext(t.Context(), servertest.Binary(t), "explain", "broker", "1", "--bootstrap-server", nodes[0].Bootstrap).CombinedOutput()
		if text := string(out) + servers[0].Log() + servers[1].Log(); err != nil || strings.Contains(text, report) {
			t.Errorf("with a listener that followers do not use: %v\n%s", err, text)
		}
	}
}
