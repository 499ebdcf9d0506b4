package security

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// The log directory exists and is open to all, as a volume or a directory of Kafka's is. The umask removes nothing.
func TestNewFilesAreClosedToOtherAccounts(t *testing.T) {
	t.Parallel()
	tier := t.TempDir()
	c := servertest.New(t, "ottla.log.journal.enable=true", "remote.log.storage.system.enable=true", "ottla.remote.storage.url=file://"+tier,
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1", "remote.log.manager.task.interval.ms=100")
	check(t, os.MkdirAll(c.Data, 0o755))
	check(t, os.Chmod(c.Data, 0o755))
	c.Under = []string{"sh", "-c", `umask 0; exec "$@"`, "sh"}
	format := []string{servertest.Binary(t), "storage", "format", "--standalone", "-t", servertest.ClusterID, "-c", c.Properties}
	servertest.Run(t, "", c.Under[0], append(append(c.Under[1:], format...), scramUser...)...)
	s := c.Start(t)
	tool(t, "topics", "--bootstrap-server", c.Bootstrap, "--create", "--topic", "orders", "--config", "remote.storage.enable=true", "--config", "segment.ms=1")
	for range 2 { // the second record rolls the segment
		servertest.Run(t, "record\n", servertest.Binary(t), "console-producer", "--bootstrap-server", c.Bootstrap, "--topic", "orders")
	}
	s.WaitFor(t, "Copied a segment to remote storage")
	s.Kill() // a clean shutdown removes the journal

	var seen string
	for _, root := range []string{c.Data, tier} {
		check(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			seen += path + "\n"
			isPublic := path == c.Data || info.Name() == "meta.properties"
			if path != tier && isPublic != (info.Mode()&0o007 != 0) {
				t.Errorf("%s has the mode %v", path, info.Mode())
			}
			return nil
		}))
	}
	for _, name := range []string{"orders-0/0", "__cluster_metadata-0/0", "journal", tier + "/"} {
		if !strings.Contains(seen, name) {
			t.Errorf("the node has written no %s:\n%s", name, seen)
		}
	}
}
