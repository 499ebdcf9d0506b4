package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	protocolerr "github.com/ottla-io/ottla/internal/kerr"
)

// controllerTimeoutMillis is what a request allows the controller.
const controllerTimeoutMillis = 10_000

// connection reaches the cluster through any broker, since a run outlives its bootstrap servers.
type connection struct {
	seed  *admin.Client
	nodes []kmsg.DescribeClusterResponseBroker

	// owner is the name under which this run holds the journal, and revision that of its last write.
	owner    string
	revision int64

	mu   sync.Mutex
	seen map[string]int64 // the revision that the broker at an address has shown
}

func newConnection(seed *admin.Client) *connection {
	return &connection{seed: seed, seen: map[string]int64{}}
}

func (c *connection) close() { c.seed.Close() }

// connect finds the brokers, and checks the rights on the cluster.
func (c *connection) connect(ctx context.Context, toChange bool) error {
	c.seed.AskForRights()
	cluster, err := c.seed.DescribeCluster(ctx, admin.FencedIfKnown)
	if err != nil {
		return err
	}
	c.nodes = cluster.Brokers
	needed := []kmsg.ACLOperation{kmsg.ACLOperationDescribe}
	if toChange {
		needed = append(needed, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs)
	}
	if missing := missingRights(cluster.ClusterAuthorizedOperations, needed...); missing != "" {
		return fmt.Errorf("CLUSTER_AUTHORIZATION_FAILED: this user lacks %s on the cluster; add the ACLs with `ottla acls`",
			missing)
	}
	return nil
}

// missingRights names those of needed that a set of authorized operations lacks.
func missingRights(authorized int32, needed ...kmsg.ACLOperation) string {
	names := map[kmsg.ACLOperation]string{
		kmsg.ACLOperationDescribe: "Describe", kmsg.ACLOperationAlter: "Alter",
		kmsg.ACLOperationDescribeConfigs: "DescribeConfigs", kmsg.ACLOperationAlterConfigs: "AlterConfigs",
	}
	var missing []string
	for _, operation := range needed {
		if authorized >= 0 && authorized&(1<<operation) == 0 { // negative: the broker does not say
			missing = append(missing, names[operation])
		}
	}
	return strings.Join(missing, ", ")
}

// refreshNodes asks which brokers are registered, and which of them are fenced.
func (c *connection) refreshNodes(ctx context.Context) error {
	return c.anyBroker(ctx, func(address string) error {
		if err := c.awaitJournal(ctx, address); err != nil {
			return err
		}
		cluster, err := c.seed.DescribeClusterAt(ctx, c.seed.At(address, c.seed.FailoverWait()), admin.FencedIfKnown)
		if err == nil {
			c.nodes = cluster.Brokers
		}
		return classify(kmsg.DescribeCluster, err)
	})
}

// node returns nil for a broker that is not registered.
func (c *connection) node(id int32) *kmsg.DescribeClusterResponseBroker {
	if i := slices.IndexFunc(c.nodes, func(n kmsg.DescribeClusterResponseBroker) bool { return n.NodeID == id }); i >= 0 {
		return &c.nodes[i]
	}
	return nil
}

func (c *connection) up(id int32) bool { return c.node(id) != nil && !c.node(id).IsFenced }

func (c *connection) liveBrokers() (ids []int32) {
	for _, n := range c.nodes {
		if !n.IsFenced {
			ids = append(ids, n.NodeID)
		}
	}
	return ids
}

// transient marks an error that may pass: a broker is unreachable or behind, or the controller changes.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

func isTransient(err error) bool { return errors.As(err, new(transient)) }

// responseError is an error code in a response.
type responseError struct {
	code    int16
	message string
}

func (e responseError) Error() string { return protocolerr.Name(e.code) + e.message }

func errorOf(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	err := responseError{code: code}
	if message != nil && *message != "" {
		err.message = ": " + printable(*message)
	}
	if kerr.IsRetriable(kerr.ErrorForCode(code)) {
		return transient{err}
	}
	return err
}

// refused says whether the cluster has rejected a request for good.
func refused(err error) bool { return errors.As(err, new(responseError)) && !isTransient(err) }

// hasCode says whether a code is one of some errors.
func hasCode(code int16, errs ...*kerr.Error) bool {
	return slices.ContainsFunc(errs, func(e *kerr.Error) bool { return e.Code == code })
}

// send makes one attempt at one broker. Any goroutine may call it.
func (c *connection) send(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	response, err := c.seed.At(address, c.seed.FailoverWait()).Request(ctx, req)
	return response, classify(kmsg.Key(req.Key()), err)
}

// classify marks a request's failure as transient, unless no other attempt can succeed.
func classify(api kmsg.Key, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %w", api.Name(), err)
	if admin.Rejected(err) || errors.Is(err, kerr.UnsupportedVersion) {
		return err
	}
	return transient{err}
}

// sendCurrent is send to a broker that has caught up with this run's last write to the journal.
func (c *connection) sendCurrent(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	if err := c.awaitJournal(ctx, address); err != nil {
		return nil, err
	}
	return c.send(ctx, address, req)
}

// ask sends a request to the first broker that responds.
func ask[R kmsg.Response](ctx context.Context, c *connection, req kmsg.Request) (R, error) {
	var response kmsg.Response
	err := c.anyBroker(ctx, func(address string) (err error) {
		response, err = c.sendCurrent(ctx, address, req)
		return err
	})
	typed, _ := response.(R)
	return typed, err
}

func (c *connection) anyBroker(ctx context.Context, try func(address string) error) error {
	err := c.seed.AtAnyBroker(ctx, isTransient, try)
	if admin.CauseOf(err) != 0 && !admin.Rejected(err) { // no broker is reachable for now
		return transient{err}
	}
	return err
}

// askBroker sends a request to one live broker. Any goroutine may call it.
func askBroker[R kmsg.Response](ctx context.Context, c *connection, id int32, req kmsg.Request) (R, error) {
	response, err := c.sendCurrent(ctx, admin.AddressOf(*c.node(id)), req)
	if err != nil {
		err = fmt.Errorf("broker %d: %w", id, err)
	}
	typed, _ := response.(R)
	return typed, err
}

// eachBroker calls do for all ids at once, and returns the first error, preferring one that will not pass.
func eachBroker(ids []int32, do func(i int, id int32) error) (first error) {
	errs := make([]error, len(ids))
	var group sync.WaitGroup
	for i, id := range ids {
		group.Go(func() { errs[i] = do(i, id) })
	}
	group.Wait()
	for _, err := range errs {
		if first == nil || isTransient(first) && err != nil && !isTransient(err) {
			first = err
		}
	}
	return first
}

// retry repeats an idempotent step while it fails with a transient error, for default.api.timeout.ms.
// Before each repetition it changes to another broker, and asks which brokers are up.
func (c *connection) retry(ctx context.Context, step func() error) error {
	return c.seed.Retry(ctx, isTransient, func(isRetry bool) error {
		if isRetry && c.revision > 0 && errors.Is(c.checkOwner(ctx), errTakenOver) {
			return errTakenOver
		}
		if isRetry {
			_ = c.refreshNodes(ctx) // if it fails, so does the step
		}
		return step()
	})
}
