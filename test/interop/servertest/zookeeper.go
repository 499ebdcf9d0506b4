package servertest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// StartZooKeeper runs the ZooKeeper that comes with a node's Kafka, which must be 3.9 or older, and returns
// its address.
func (c *Cluster) StartZooKeeper(t testing.TB) (address string, s *Server) {
	t.Helper()
	dir, port := t.TempDir(), FreePorts(t, 1)[0]
	config := filepath.Join(dir, "zoo.cfg")
	text := fmt.Sprintf("dataDir=%s\nclientPort=%d\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\nforceSync=no\npreAllocSize=1024\n", dir, port)
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s = LaunchProgram(t, "java", "-Xmx96m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", c.libs+"/*",
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", config)
	s.WaitFor(t, "checkIntervalMs=") // logged once it serves
	return fmt.Sprint("127.0.0.1:", port), s
}

// FormatByKafkaAs formats the directories with Kafka's tool for an existing cluster.
func (c *Cluster) FormatByKafkaAs(t testing.TB, clusterID string, args ...string) {
	t.Helper()
	tool := []string{"-XX:TieredStopAtLevel=1", "-cp", cmp.Or(c.libs, Libs(t)) + "/*", "kafka.tools.StorageTool", "format", "--cluster-id=" + clusterID, "-c", c.Properties}
	Run(t, "", "java", append(tool, args...)...)
}
