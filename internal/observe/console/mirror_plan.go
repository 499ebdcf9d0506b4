package console

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

const (
	// planTimeout leaves time to send the page within writeTimeout.
	planTimeout = 12 * time.Second
	// planQuietTime is the default of ottla mirror plan.
	planQuietTime = 5 * time.Second
)

type mirrorPlanPage struct {
	Mirror                     string
	Groups, Blocking, Warnings int
	Findings                   []mirrorapi.Finding
	Pager                      pager
}

var findingList = list[mirrorapi.Finding]{by: "effect", columns: order.Columns[mirrorapi.Finding]{
	order.Name("effect", func(f *mirrorapi.Finding) int { return slices.Index([]bool{true, false}, f.Blocks) }),
	order.Name("kind", func(f *mirrorapi.Finding) string { return string(f.Kind) }),
	order.Name("difference", func(f *mirrorapi.Finding) string { return f.Text }),
	order.Name("remedy", func(f *mirrorapi.Finding) string { return f.Remedy }),
}}

// mirrorPlan needs Alter on the cluster, as ottla mirror plan does, because it shows the source's users and ACLs.
// It reads the source, so the browser does not refresh it.
func (r *request) mirrorPlan() page {
	if p, denied := r.denied(acl.Alter, acl.ResourceCluster, acl.ClusterName); denied {
		return p
	}
	name := r.query.Get("mirror")
	if r.mirrorLedger()[mirrorledger.MirrorKey(name)] == "" {
		return notFound("There is no mirror " + inspect.Clip(name) + ".")
	}
	command := r.command("mirror plan", "--mirror", name)
	if r.node.Node().Broker() == nil {
		return failed(http.StatusServiceUnavailable, "Only a broker can compare the clusters. Open a broker's console, or run "+command+".")
	}
	ctx, cancel := context.WithTimeout(r.ctx, planTimeout)
	defer cancel()
	reply, err := inspect.Await(ctx, func(done func(inspect.Reply[mirrorapi.Comparison])) {
		r.node.Node().Mirrors().Plan(mirrorapi.Cutover{Mirror: name, QuietMs: planQuietTime.Milliseconds()}, func(c mirrorapi.Comparison, err error) {
			done(inspect.Reply[mirrorapi.Comparison]{Value: c, Err: err})
		})
	})
	if err != nil {
		return failed(http.StatusGatewayTimeout, "The comparison takes longer than "+planTimeout.String()+". Run "+command+".")
	}
	if reply.Err != nil {
		return failed(http.StatusServiceUnavailable, "The clusters cannot be compared: "+reply.Err.Error()+".")
	}
	all := reply.Value.Findings
	shown := findingList.show(r, all)
	p := mirrorPlanPage{Mirror: name, Groups: len(reply.Value.Groups), Findings: shown.Entries, Pager: shown.Pager}
	for _, f := range all {
		if f.Blocks {
			p.Blocking++
		}
	}
	p.Warnings = len(all) - p.Blocking
	return page{Title: "Plan of " + name, Parents: []link{{"Mirrors", "/mirrors"}}, Still: true, template: "mirror-plan", data: p, Command: command}
}
