package requests

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestAClientOfAnotherNodeIsDisconnected(t *testing.T) {
	n := start(t)
	expect := func(p *peer, cluster string, node int32) int16 {
		req := &protocol.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1", ClusterId: &cluster, NodeId: node}
		return ask[*protocol.ApiVersionsResponse](p, 5, req).ErrorCode
	}
	for cluster, node := range map[string]int32{"another": 1, servertest.ClusterID: 2} {
		p := n.dial()
		is(t, "the right node", expect(p, servertest.ClusterID, 1), kerr.None)
		is(t, "another node", expect(p, cluster, node), kerr.RebootstrapRequired.Code)
		if *kafka { // Kafka keeps the connection
			p.open("another node")
		} else {
			p.closed("another node")
		}
	}
}
