package mirror_test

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
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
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
		resp, err := c.Request(c.Broker(1), &protocol.CreateAclsRequest{Creations: []protocol.CreateAclsRequestAclCreation{{
			ResourceType: b.ResourceType, ResourceName: b.ResourceName, ResourcePatternType: b.PatternType,
			Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
		}}}, 3)
		r.Must(err)
		r.Must(kerr.FromCode(resp.(*protocol.CreateAclsResponse).Results[0].ErrorCode))
	}
	r.RunFor(100 * time.Millisecond)
}

func (r *mirrorRun) revoke(c *Cluster, acls ...string) {
	for _, text := range acls {
		b := parseACL(text)
		resp, err := c.Request(c.Broker(1), &protocol.DeleteAclsRequest{Filters: []protocol.DeleteAclsRequestDeleteAclsFilter{{
			ResourceTypeFilter: b.ResourceType, ResourceNameFilter: &b.ResourceName, PatternTypeFilter: b.PatternType,
			PrincipalFilter: &b.Principal, Operation: b.Operation, PermissionType: b.Permission,
		}}}, 3)
		r.Must(err)
		r.Expect(len(resp.(*protocol.DeleteAclsResponse).FilterResults[0].MatchingAcls) == 1, "%s does not exist once", text)
	}
	r.RunFor(100 * time.Millisecond)
}

// hasACLs fails unless the destination has exactly these ACLs, each once.
func (r *mirrorRun) hasACLs(want ...string) error {
	var got []string
	for e := range KnownImage(r.Dst).ACLs.All() {
		got = append(got, fmt.Sprint(acl.PermissionText(e.PermissionType), " ", e.Principal, " ", acl.OperationText(e.Operation), " ",
			acl.ResourceText(e.ResourceType), " ", e.ResourceName, map[int8]string{acl.Prefixed: "+"}[e.PatternType]))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("the destination has the ACLs %q, want %q", got, want)
	}
	return nil
}

func (r *mirrorRun) awaitACLs(want ...string) {
	r.T.Helper()
	r.Await(func() error { return r.hasACLs(want...) })
}

func (r *mirrorRun) alterMirror(spec mirrorapi.Spec) error {
	spec.Mirror = MirrorName
	_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, spec)
	return err
}

// newACLMirror mirrors the topics that start with t, of which t exists, with the given ACLs of the source.
func newACLMirror(t *testing.T, acls ...string) *mirrorRun {
	r := newMirrorRun(t, 1, OneNode(withAuthorizer...), OneNode(withAuthorizer...))
	r.Must(errors.Join(r.Src.CreateTopic("t", 1, 1), r.Src.CreateTopic("other", 1, 1)))
	r.Produce(r.Src, "t", "a=1")
	r.grant(r.Src, acls...)
	spec := r.spec("t.*")
	spec.ACLs = new(true)
	r.Must(r.create(spec))
	return r
}

func TestMirrorNarrowsACLs(t *testing.T) {
	r := newACLMirror(t, "ALLOW User:a READ TOPIC *", "DENY User:b ALL TOPIC t+", "ALLOW User:c WRITE TOPIC other", "ALLOW User:c WRITE TOPIC tx+",
		"ALLOW User:a READ GROUP *", "ALLOW User:c READ GROUP unrelated", "ALLOW User:a ALTER CLUSTER kafka-cluster",
		"ALLOW User:a WRITE TRANSACTIONAL_ID t", "ALLOW Role:a READ TOPIC t")
	r.Commit(r.Src, "billing", "t", 1, -1)
	r.Commit(r.Src, "*", "t", 1, -1)
	r.Commit(r.Src, "unrelated", "other", 0, -1)
	want := []string{"ALLOW User:a READ TOPIC t", "DENY User:b ALL TOPIC t", "ALLOW User:a READ GROUP billing"}
	r.awaitACLs(want...)

	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.RunUntil(time.Minute, func() bool { return KnownImage(r.Dst).Topics.ByName("t2") != nil })
	r.Must(r.hasACLs(append(want, "DENY User:b ALL TOPIC t2")...)) // the topic never exists without its DENY
	r.awaitACLs(append(want, "DENY User:b ALL TOPIC t2", "ALLOW User:a READ TOPIC t2")...)

	// The name now means another topic at the source, whose ACLs must not open the old records.
	r.DeleteTopic(r.Src, "t2")
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.grant(r.Src, "ALLOW User:new READ TOPIC t2")
	r.revoke(r.Src, "DENY User:b ALL TOPIC t+", "ALLOW User:a READ TOPIC *")
	r.awaitACLs("ALLOW User:a READ GROUP billing", "DENY User:b ALL TOPIC t2")
}

func TestMirrorRevokesOnlyItsOwnACLs(t *testing.T) {
	const before, afterwards, copied, local = "ALLOW User:a READ TOPIC t", "DENY User:b READ TOPIC t", "ALLOW User:c READ TOPIC t", "DENY User:d ALL TOPIC t+"
	r := newACLMirror(t)
	r.grant(r.Dst, before, local)
	r.grant(r.Src, before, afterwards, copied)
	r.awaitACLs(before, afterwards, copied, local)
	r.grant(r.Dst, afterwards)
	r.revoke(r.Dst, copied)
	r.awaitACLs(before, afterwards, copied, local)

	r.Must(r.Dst.Shutdown(r.Dst.Broker(1)))
	r.revoke(r.Src, before, afterwards, copied)
	r.Dst.Restart(r.Dst.Broker(1))
	r.RunUntil(time.Minute, r.Dst.AllRunning)
	r.awaitACLs(before, afterwards, local)

	r.grant(r.Src, copied)
	r.awaitACLs(before, afterwards, copied, local)
	r.Must(r.alterMirror(mirrorapi.Spec{ACLs: new(false)}))
	r.awaitACLs(before, afterwards, local)

	r.Must(r.alterMirror(mirrorapi.Spec{ACLs: new(true)}))
	r.awaitACLs(before, afterwards, copied, local)
	r.Must(r.do(protocol.MirrorPause))
	r.DeleteTopic(r.Dst, "t")
	r.Must(r.do(protocol.MirrorDelete))
	r.Must(r.hasACLs(before, afterwards, local))
}

func TestMirrorWithholdsAllowsBesideADenyThatItCannotEnforce(t *testing.T) {
	const allow, deny = "ALLOW User:* READ TOPIC t", "DENY Role:interns READ TOPIC *"
	r := newACLMirror(t, allow)
	r.awaitACLs(allow)
	r.grant(r.Src, deny)
	r.awaitACLs()
	r.Await(func() error { return r.hasCondition(condition.MirrorFailing) })
	_, err := r.attempt(mirrorapi.Promotion{})
	r.Refused(err, "cannot enforce")
	r.Refused(r.alterMirror(mirrorapi.Spec{DryRun: true}), "cannot enforce")
	r.revoke(r.Src, deny)
	r.awaitACLs(allow)
}

func TestMirrorCopiesACLsUntilThePromotion(t *testing.T) {
	const old, last, group, second = "ALLOW User:a READ TOPIC t", "DENY User:b READ TOPIC t", "ALLOW User:a READ GROUP g", "ALLOW User:a READ TOPIC t2"
	r := newACLMirror(t, old, group)
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.Commit(r.Src, "g", "t", 1, -1)
	r.awaitSame("t", "t2")
	r.awaitACLs(old, group)
	r.RunFor(20 * time.Second)

	r.revoke(r.Src, old)
	r.grant(r.Src, last)
	r.Must(r.hasACLs(old, group))
	_, err := r.attempt(mirrorapi.Promotion{Topics: []string{"t"}})
	r.Must(errors.Join(err, r.hasACLs(last, group)))

	r.revoke(r.Src, last)
	r.grant(r.Src, old, second)
	r.awaitACLs(last, group, second)
	r.cutLink()
	r.RunFor(time.Minute)
	r.promote(mirrorapi.Promotion{Force: true})
	r.HealAll()
	r.revoke(r.Src, group, second)
	r.RunFor(time.Minute)
	r.Must(r.do(protocol.MirrorDelete))
	r.Must(r.hasACLs(last, group, second))
}
