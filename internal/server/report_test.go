package server

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// allowAllBut denies one operation.
type allowAllBut int8

func (denied allowAllBut) Authorize(_ *rpc.Context, operation, _ int8, _ string, _ bool) bool {
	return operation != int8(denied)
}

func TestReportsNeedClusterAction(t *testing.T) {
	for denied, want := range map[allowAllBut]int16{
		allowAllBut(acl.ClusterAction): kerr.ClusterAuthorizationFailed.Code, allowAllBut(acl.Alter): kerr.None,
	} {
		handled, got := false, int16(-1)
		handler := ReportHandler(func(*protocol.ReportRequest) *protocol.ReportResponse {
			handled = true
			return &protocol.ReportResponse{}
		})
		handler.report(&rpc.Context{Authorizer: denied}, &protocol.ReportRequest{}, func(r *protocol.ReportResponse) { got = r.ErrorCode })
		if got != want || handled != (want == kerr.None) {
			t.Errorf("without operation %d: error code %d, handled %t", denied, got, handled)
		}
	}
}
