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
	for _, c := range []struct {
		host, client   string
		allows, denies bool
	}{
		{"10.0.0.1", "10.0.0.1:5", true, true}, {"10.0.0.1", "10.0.0.10:5", false, false},
		{"10.0.0.0/24", "[::ffff:10.0.0.9]:5", true, true}, {"10.0.0.0/24", "10.0.1.1", false, false},
		{"010.0.0.7/08", "10.1.1.1", true, true}, {"[2001:db8::]/32", "[2001:db8::1]:5", true, true}, {"::/0", "10.0.0.1", false, false},
		{"0:0:0:0:0:0:0:1", "[::1]:5", true, true}, {"localhost", "127.0.0.1:5", false, false}, {"name", "", false, false},
		// Kafka matches none of these.
		{"::1", "[::1]:5", false, true}, {"::ffff:10.0.0.1", "10.0.0.1:5", false, true}, {"010.0.0.1", "10.0.0.1:5", false, true},
		{"127.0.0.0/8,10.0.0.0/8", "10.0.0.1:5", false, true}, {"127.0.0.0/8,10.0.0.0/8", "11.0.0.1:5", false, false},
	} {
		for permission, want := range map[int8]bool{Allow: c.allows, Deny: c.denies} {
			if b := (Binding{Host: c.host, Permission: permission}); b.matchesHost(c.client) != want {
				t.Errorf("%s for host %s, client %s: want %t", PermissionText(permission), c.host, c.client, want)
			}
		}
	}
}

func TestSuperUsersKeepUnicodeSpaces(t *testing.T) {
	x, err := NewIndex(" User:a\u00a0;\tUser:b ", false)
	if err != nil || x.IsSuperUser("User:a") || !x.IsSuperUser("User:a\u00a0") || !x.IsSuperUser("User:b") {
		t.Errorf("super users %q, error %v", x.superUsers, err)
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
