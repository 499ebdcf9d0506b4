package acl

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The index decides as a scan of all ACLs does, through additions and removals.
func TestIndexAgainstScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	name := func() string { return []string{"a", "ab", "abc", "b", "*"}[r.IntN(5)] }
	for _, allowIfNoACL := range []bool{false, true} {
		x, _ := NewIndex("", allowIfNoACL)
		var all []Binding
		for range 20_000 {
			b := Binding{ResourceTopic + int8(r.IntN(2)), name(), Literal + int8(r.IntN(2)), "User:" + name(), "*", OperationAll + int8(r.IntN(7)), Deny + int8(r.IntN(2))}
			x.Add(b)
			if all = append(all, b); len(all) > 12 {
				x.Remove(all[0])
				all = all[1:]
			}
			a := Action{Principal: "User:a", Operation: Read + int8(r.IntN(6)), ResourceType: ResourceTopic, ResourceName: name()}
			covers := (&Filter{ResourceTopic, &a.ResourceName, Match, nil, nil, OperationAny, PermissionAny}).Matches
			has := func(permission int8) bool {
				return slices.ContainsFunc(all, func(b Binding) bool {
					return covers(b) && b.Permission == permission && (b.Principal == a.Principal || b.Principal == anyUser) && b.applies(a)
				})
			}
			want := !has(Deny) && has(Allow) || allowIfNoACL && !slices.ContainsFunc(all, covers)
			if got := x.Decide(a); got.Allowed != want {
				t.Fatalf("%+v: %+v with %v", a, got, all)
			}
		}
	}
}

func TestHosts(t *testing.T) {
	for c, want := range map[[2]string]bool{
		{"10.0.0.1", "10.0.0.1:5"}: true, {"10.0.0.1", "10.0.0.10:5"}: false, {"10.0.0.0/24", "[::ffff:10.0.0.9]:5"}: true,
		{"10.0.0.0/24", "10.0.1.1"}: false, {"0:0:0:0:0:0:0:1", "[::1]:5"}: true, {"localhost", "127.0.0.1:5"}: false, {"name", ""}: false,
	} {
		if hostMatches(c[0], c[1]) != want {
			t.Errorf("host %s, client %s: want %t", c[0], c[1], want)
		}
	}
}

func BenchmarkDecide(b *testing.B) {
	x, _ := NewIndex("User:admin", false)
	for i := range 100_000 {
		x.Add(Binding{ResourceTopic, fmt.Sprint("topic-", i), Literal + int8(i%2), fmt.Sprint("User:", i%100), "*", Write, Allow})
	}
	for b.Loop() {
		if !x.Decide(Action{"User:0", "10.0.0.1:5", Write, ResourceTopic, "topic-50000"}).Allowed {
			b.Fatal("denied")
		}
	}
}
