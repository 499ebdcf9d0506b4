//go:build interop

package security

import (
	"cmp"
	"testing"
)

func TestStrimziListenerOfKafka(t *testing.T) {
	issuer := startStrimziIssuer(t)
	n, named := issuer.configure()
	n.AddJars(t, "strimzi-oauth")
	n.Server = n.StartKafka(t)
	for _, c := range issuer.cases() {
		user := c.userAt(t, n, named)
		t.Logf("%s: Kafka %q, Ottla %q", c.name, user, c.user)
		if want := cmp.Or(c.user, c.laxerUser); user != want {
			t.Errorf("%s: Kafka's user is %q, want %q", c.name, user, want)
		}
	}
}
