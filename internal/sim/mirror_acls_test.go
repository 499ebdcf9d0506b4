package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

var withAuthorizer = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}

// parseACL reads "ALLOW User:a READ TOPIC name". A name that ends with "+" is a prefix.
func parseACL(text string) acl.Binding {
	words := strings.Fields(text)
	b := acl.Binding{
		Permission: map[string]int8{"ALLOW": acl.Allow, "DENY": acl.Deny}[words[0]], Principal: words[1], Operation: acl.ParseOperation(words[2]),
		ResourceName: words[4], PatternType: acl.Literal, Host: "*",
	}
	for acl.ResourceText(b.ResourceType) != words[3] {
		b.ResourceType++
	}
	if prefix, ok := strings.CutSuffix(b.ResourceName, "+"); ok {
		b.ResourceName, b.PatternType = prefix, acl.Prefixed
	}
	return b
}

func (r *mirrorRun) grant(c *Cluster, acls ...string) {
	for _, text := range acls {
		b := parseACL(text)
		resp, err := c.request(c.broker(1), &protocol.CreateAclsRequest{Creations: []protocol.CreateAclsRequestAclCreation{{
			ResourceType: b.ResourceType, ResourceName: b.ResourceName, ResourcePatternType: b.PatternType,
			Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
		}}}, 3)
		r.must(err)
		r.must(kerr.FromCode(resp.(*protocol.CreateAclsResponse).Results[0].ErrorCode))
	}
	r.RunFor(100 * time.Millisecond)
}

func (r *mirrorRun) revoke(c *Cluster, acls ...string) {
	for _, text := range acls {
		b := parseACL(text)
		resp, err := c.request(c.broker(1), &protocol.DeleteAclsRequest{Filters: []protocol.DeleteAclsRequestDeleteAclsFilter{{
			ResourceTypeFilter: b.ResourceType, ResourceNameFilter: &b.ResourceName, PatternTypeFilter: b.PatternType,
			PrincipalFilter: &b.Principal, Operation: b.Operation, PermissionType: b.Permission,
		}}}, 3)
		r.must(err)
		r.expect(len(resp.(*protocol.DeleteAclsResponse).FilterResults[0].MatchingAcls) == 1, "%s does not exist once", text)
	}
	r.RunFor(100 * time.Millisecond)
}

// hasACLs fails unless the destination has exactly these ACLs, each once.
func (r *mirrorRun) hasACLs(want ...string) error {
	var got []string
	for e := range knownImage(r.dst).ACLs.All() {
		got = append(got, fmt.Sprint(acl.PermissionText(e.PermissionType), " ", e.Principal, " ", acl.OperationText(e.Operation), " ",
			acl.ResourceText(e.ResourceType), " ", e.ResourceName, map[int8]string{acl.Prefixed: "+"}[e.PatternType]))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("the destination has the ACLs %q, want %q", got, want)
	}
	return nil
}

func (r *mirrorRun) awaitACLs(want ...string) {
	r.t.Helper()
	r.await(func() error { return r.hasACLs(want...) })
}

func (r *mirrorRun) alterMirror(spec mirrorapi.Spec) error {
	spec.Mirror = mirrorName
	_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, spec)
	return err
}

// newACLMirror mirrors the topics that start with t, of which t exists, with the given ACLs of the source.
func newACLMirror(t *testing.T, acls ...string) *mirrorRun {
	r := newMirrorRun(t, 1, oneNode(withAuthorizer...), oneNode(withAuthorizer...))
	r.must(errors.Join(r.src.createTopic("t", 1, 1), r.src.createTopic("other", 1, 1)))
	r.produce(r.src, "t", "a=1")
	r.grant(r.src, acls...)
	spec := r.spec("t.*")
	spec.ACLs = new(true)
	r.must(r.create(spec))
	return r
}

func TestMirrorNarrowsACLs(t *testing.T) {
	r := newACLMirror(t, "ALLOW User:a READ TOPIC *", "DENY User:b ALL TOPIC t+", "ALLOW User:c WRITE TOPIC other", "ALLOW User:c WRITE TOPIC tx+",
		"ALLOW User:a READ GROUP *", "ALLOW User:c READ GROUP unrelated", "ALLOW User:a ALTER CLUSTER kafka-cluster",
		"ALLOW User:a WRITE TRANSACTIONAL_ID t", "ALLOW Role:a READ TOPIC t")
	r.commit(r.src, "billing", "t", 1, -1)
	r.commit(r.src, "*", "t", 1, -1)
	r.commit(r.src, "unrelated", "other", 0, -1)
	want := []string{"ALLOW User:a READ TOPIC t", "DENY User:b ALL TOPIC t", "ALLOW User:a READ GROUP billing"}
	r.awaitACLs(want...)

	r.must(r.src.createTopic("t2", 1, 1))
	r.RunUntil(time.Minute, func() bool { return knownImage(r.dst).Topics.ByName("t2") != nil })
	r.must(r.hasACLs(append(want, "DENY User:b ALL TOPIC t2")...)) // the topic never exists without its DENY
	r.awaitACLs(append(want, "DENY User:b ALL TOPIC t2", "ALLOW User:a READ TOPIC t2")...)

	// The name now means another topic at the source, whose ACLs must not open the old records.
	r.deleteTopic(r.src, "t2")
	r.must(r.src.createTopic("t2", 1, 1))
	r.grant(r.src, "ALLOW User:new READ TOPIC t2")
	r.revoke(r.src, "DENY User:b ALL TOPIC t+", "ALLOW User:a READ TOPIC *")
	r.awaitACLs("ALLOW User:a READ GROUP billing", "DENY User:b ALL TOPIC t2")
}

func TestMirrorRevokesOnlyItsOwnACLs(t *testing.T) {
	const before, afterwards, copied, local = "ALLOW User:a READ TOPIC t", "DENY User:b READ TOPIC t", "ALLOW User:c READ TOPIC t", "DENY User:d ALL TOPIC t+"
	r := newACLMirror(t)
	r.grant(r.dst, before, local)
	r.grant(r.src, before, afterwards, copied)
	r.awaitACLs(before, afterwards, copied, local)
	r.grant(r.dst, afterwards)
	r.revoke(r.dst, copied)
	r.awaitACLs(before, afterwards, copied, local)

	r.must(r.dst.Shutdown(r.dst.broker(1)))
	r.revoke(r.src, before, afterwards, copied)
	r.dst.Restart(r.dst.broker(1))
	r.RunUntil(time.Minute, r.dst.allRunning)
	r.awaitACLs(before, afterwards, local)

	r.grant(r.src, copied)
	r.awaitACLs(before, afterwards, copied, local)
	r.must(r.alterMirror(mirrorapi.Spec{ACLs: new(false)}))
	r.awaitACLs(before, afterwards, local)

	r.must(r.alterMirror(mirrorapi.Spec{ACLs: new(true)}))
	r.awaitACLs(before, afterwards, copied, local)
	r.must(r.do(protocol.MirrorPause))
	r.deleteTopic(r.dst, "t")
	r.must(r.do(protocol.MirrorDelete))
	r.must(r.hasACLs(before, afterwards, local))
}

func TestMirrorWithholdsAllowsBesideADenyThatItCannotEnforce(t *testing.T) {
	const allow, deny = "ALLOW User:* READ TOPIC t", "DENY Role:interns READ TOPIC *"
	r := newACLMirror(t, allow)
	r.awaitACLs(allow)
	r.grant(r.src, deny)
	r.awaitACLs()
	r.await(func() error { return r.hasCondition(condition.MirrorFailing) })
	_, err := r.attempt(mirrorapi.Promotion{})
	r.refused(err, "cannot enforce")
	r.refused(r.alterMirror(mirrorapi.Spec{DryRun: true}), "cannot enforce")
	r.revoke(r.src, deny)
	r.awaitACLs(allow)
}

func TestMirrorCopiesACLsUntilThePromotion(t *testing.T) {
	const old, last, group, second = "ALLOW User:a READ TOPIC t", "DENY User:b READ TOPIC t", "ALLOW User:a READ GROUP g", "ALLOW User:a READ TOPIC t2"
	r := newACLMirror(t, old, group)
	r.must(r.src.createTopic("t2", 1, 1))
	r.commit(r.src, "g", "t", 1, -1)
	r.awaitSame("t", "t2")
	r.awaitACLs(old, group)
	r.RunFor(20 * time.Second)

	r.revoke(r.src, old)
	r.grant(r.src, last)
	r.must(r.hasACLs(old, group))
	_, err := r.attempt(mirrorapi.Promotion{Topics: []string{"t"}})
	r.must(errors.Join(err, r.hasACLs(last, group)))

	r.revoke(r.src, last)
	r.grant(r.src, old, second)
	r.awaitACLs(last, group, second)
	r.cutLink()
	r.RunFor(time.Minute)
	r.promote(mirrorapi.Promotion{Force: true})
	r.HealAll()
	r.revoke(r.src, group, second)
	r.RunFor(time.Minute)
	r.must(r.do(protocol.MirrorDelete))
	r.must(r.hasACLs(last, group, second))
}
