package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/configs"
	"github.com/ottla-io/ottla/internal/security/jaas"
)

// A distant cluster or a slow login stretches both times.
const (
	// revocationPatience is longer than the controller needs to fence a broker that has just died.
	revocationPatience = 20 * time.Second
	// revocationRound bounds one question to all brokers, so that a silent one does not use up that patience.
	revocationRound = 3 * time.Second
)

// replaceLeaked changes nothing but the login, so the user is never without its DENY entries and its quotas.
func (t *acls) replaceLeaked(ctx context.Context, l *login, out *clientFile) error {
	mark, err := configs.ReplaceLeakedPassword(ctx, t.Client, l.user, l.mechanism, l.password)
	if err := out.noteResult(l.user, err, "leaked"); err != nil {
		return err
	}
	if err := confirmRevocation(ctx, t.Client, l, mark); err != nil {
		return fmt.Errorf("user %s has the password of %s, but its earlier logins may still work: %w. Run this command again when ottla health says Healthy, "+
			"with all nodes upgraded", l.user, out.name(), err)
	}
	fmt.Fprintf(t.Err, "User %s has a new password. Its connections are closed, and its delegation tokens expired. Its ACLs and quotas stay.\n", l.user)
	return nil
}

// confirmRevocation waits until each serving broker has the user's revocation mark, and so has closed its earlier connections.
func confirmRevocation(ctx context.Context, client *admin.Client, l *login, mark []byte) error {
	if scramOptions(client.Props)["username"] == l.user { // the old password has just stopped working
		props := maps.Clone(client.Props)
		props["security.protocol"] = l.protocol
		props["sasl.mechanism"] = l.mechanism
		props["sasl.jaas.config"] = l.jaasConfig()
		renewed, err := admin.New(client.Streams, strings.Join(l.servers, ","), props)
		if err != nil {
			return err
		}
		defer renewed.Close()
		client = renewed
	}
	r := &revocation{client: client, user: l.user, mark: mark, confirmed: map[int32]bool{}}
	if err := r.await(ctx); err != nil {
		return err
	}
	for _, id := range r.fenced {
		fmt.Fprintf(client.Err, "Broker %d is down or cut off. If it runs, the old password works there until it hears from the controller.\n", id)
	}
	token, err := findToken(ctx, client, l.user)
	if token != "" {
		return fmt.Errorf("the delegation token %s was created while the brokers learned of the change", token)
	}
	return err
}

// scramOptions returns the options of a Java client's SCRAM login, or none.
func scramOptions(props map[string]string) map[string]string {
	modules, err := jaas.ParseModules(props["sasl.jaas.config"])
	if err != nil || modules[0].Class != scramModule {
		return nil
	}
	return modules[0].Options
}

// revocation is what the brokers have said of one mark.
type revocation struct {
	client    *admin.Client
	user      string
	mark      []byte
	confirmed map[int32]bool
	fenced    []int32
}

func (r *revocation) await(ctx context.Context) error {
	began := time.Now()
	for tries := 0; ; tries++ {
		err := r.ask(ctx)
		if err == nil || time.Since(began) > r.client.Stretch(revocationPatience) || !admin.Pause(ctx, tries) {
			return err
		}
	}
}

// ask fails unless all serving brokers have confirmed by the end of this round.
func (r *revocation) ask(ctx context.Context) error {
	cluster, err := r.client.DescribeCluster(ctx, admin.FencedIfKnown)
	if err != nil {
		return fmt.Errorf("list the brokers: %w", err)
	}
	var pending []int32
	r.fenced = nil
	for _, b := range cluster.Brokers {
		switch {
		case r.confirmed[b.NodeID]:
		case b.IsFenced:
			r.fenced = append(r.fenced, b.NodeID)
		default:
			pending = append(pending, b.NodeID)
		}
	}
	ctx, cancel := r.client.Within(ctx, revocationRound)
	defer cancel()
	results := admin.Singly(ctx, admin.ToNodes(r.client, func(id int32) int32 { return id }), pending, func(n admin.Node, _ int32) (bool, error) {
		return configs.HasRevocationMark(ctx, n, r.user, r.mark)
	})
	for id, result := range results {
		r.confirmed[id] = result.Value
	}
	pending = slices.DeleteFunc(pending, func(id int32) bool { return r.confirmed[id] })
	if len(pending) == 0 {
		return nil
	}
	silent := fmt.Errorf("the brokers %s have not confirmed that; they lag or cannot be reached, or they or the controller run Kafka or an older Ottla",
		admin.JoinIDs(pending))
	return errors.Join(silent, results.Err("broker"))
}
