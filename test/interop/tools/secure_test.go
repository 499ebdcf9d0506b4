//go:build interop

package tools

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// secured is what both tools do on a cluster of Apache Kafka with users and an authorizer. $H is the HMAC of the
// last token, ~ asks again until the node that answers knows that token (brokers and the controller learn of it after its creation is
// acknowledged), and the other marks are those of story.
const secured = `
acls $C --list
% acls $C --add --allow-principal User:a --operation Read --operation Write --topic orders
% acls $C --add --allow-principal User:a --operation Read --operation Write --topic orders
% acls $C --add --allow-principal User:a --producer --consumer --group g --topic orders --idempotent --transactional-id t
% acls $C --list
% acls $C --list --topic orders --group g
% acls $C --list --principal User:a --principal User:b
acls $C --remove --force --topic orders --allow-principal User:a --operation Read
% acls $C --list --topic orders
acls $S --add --deny-principal User:b --deny-host 10.0.0.1 --cluster --operation Alter
% acls $C --add --allow-principal User:b --allow-host 10.0.0.1 --allow-host 10.0.0.2 --resource-pattern-type prefixed --topic ord
% acls $C --list --topic orders --resource-pattern-type match
acls $C --list --topic ord --resource-pattern-type any --principal User:c
acls $S --remove --force --topic orders --resource-pattern-type match
acls $C --remove --force --cluster
acls $C --remove --force --group g
acls $C --remove --force --transactional-id t
acls $C --list
# delegation-tokens $S --describe
# delegation-tokens $S --create --max-life-time-period -1 --renewer-principal User:a --renewer-principal User:b
~# delegation-tokens $S --describe --owner-principal User:admin
~# delegation-tokens $S --renew --hmac $H --renew-time-period 60000
delegation-tokens $S --renew --hmac abcd --renew-time-period 60000
~# delegation-tokens $S --expire --hmac $H --expiry-time-period -1
# delegation-tokens $S --create --max-life-time-period 100000 --owner-principal User:a --renewer-principal User:admin
~# delegation-tokens $S --describe --owner-principal User:a
~# delegation-tokens $S --expire --hmac $H --expiry-time-period -1
`

// login is how a user of a cluster of secured logs in.
const login = `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret"`

func TestSecured(t *testing.T) {
	jvm := servertest.StartJVM(t)
	s := newSide(t, "Kafka", jvm)
	for _, n := range s.nodes {
		n.Set(t, "", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin",
			"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
			"sasl.mechanism.inter.broker.protocol=PLAIN", "delegation.token.secret.key=key", "listener.name.plaintext.plain."+login+` user_admin="secret";`)
		jvm.StartKafka(t, n)
	}
	s.file(t, "login", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+login+";\n")
	want := through(t, s)
	s.own(t)
	got := through(t, s)
	for i, line := range strings.Split(strings.TrimSpace(secured), "\n") {
		if diff := cmp.Diff(want[i], got[i]); diff != "" {
			t.Errorf("%s\n(- Kafka's tool, + Ottla's, both against Kafka)\n%s", line, diff)
		}
	}
}

var hmac = regexp.MustCompile(`[A-Za-z0-9+/]{86}==`)

// through runs secured with the tools of a side. At its end nothing is left of it.
func through(t *testing.T, s *side) (outputs []string) {
	t.Helper()
	last := ""
	for line := range strings.Lines(strings.TrimSpace(secured)) {
		command := strings.TrimLeft(line, "~%#@ ")
		marks := strings.TrimSuffix(line, command)
		command = strings.NewReplacer("$S", "--bootstrap-server $B --command-config FILES/login", "$C", "--bootstrap-controller $C", "$H", last).
			Replace(strings.TrimSpace(command))
		o := s.run(t, command)
		unknown := func() bool {
			return !strings.Contains(o.Out, last) || strings.Contains(o.Out+o.Err, "not found on server")
		}
		for until := time.Now().Add(time.Minute); strings.Contains(marks, "~") && unknown() && time.Now().Before(until); {
			o = s.run(t, command)
		}
		if found := hmac.FindString(o.Out); found != "" {
			last = found
		}
		o.Out = strings.ReplaceAll(hmac.ReplaceAllString(o.Out, "HMAC"), "\n \t(", "\n\t(") // the first entry of a list is indented more
		text := terse(s, o, marks)
		if strings.Contains(marks, "%") {
			text = strings.TrimLeft(text, "\n") // how many lines are empty depends on the order
		}
		outputs = append(outputs, text)
	}
	return outputs
}
