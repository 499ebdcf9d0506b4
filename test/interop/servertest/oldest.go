package servertest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// UseOldestKafka makes FormatByKafka and LaunchKafka run Kafka 3.9 on these nodes.
func UseOldestKafka(t testing.TB, nodes []*Cluster) {
	t.Helper()
	UseKafkaRelease(t, "3.9.1", nodes)
}

// UseKafkaRelease is UseOldestKafka for any release that has a pom in test/interop.
func UseKafkaRelease(t testing.TB, release string, nodes []*Cluster) {
	t.Helper()
	libs := Jars(t, release)
	for _, n := range nodes {
		n.libs = libs
	}
}

// AddJars puts the jars of a pom in test/interop behind Kafka's on this node's class path.
func (c *Cluster) AddJars(t testing.TB, pom string) {
	t.Helper()
	c.libs = cmp.Or(c.libs, Libs(t)) + "/*" + string(os.PathListSeparator) + Jars(t, pom)
}

// Jars returns the directory with the jars of test/interop/pom-NAME.xml.
func Jars(t testing.TB, name string) string {
	t.Helper()
	root, err := source()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(root, "test", "interop", "libs.sh"), name)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("find the jars of %s: %v", name, err)
	}
	return strings.TrimSpace(string(out))
}

// UseStaticQuorum makes combined nodes find each other by controller.quorum.voters.
func UseStaticQuorum(t testing.TB, nodes []*Cluster) {
	t.Helper()
	var voters []string
	for _, n := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.Controller))
	}
	for _, n := range nodes {
		n.how = nil
		n.Set(t, "controller.quorum.bootstrap.servers=", "controller.quorum.voters="+strings.Join(voters, ","))
	}
}
