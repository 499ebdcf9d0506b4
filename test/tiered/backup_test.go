//go:build interop

package tiered

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

// storeFlags names a prefix of the bucket. Further settings replace the right ones.
func storeFlags(c *cluster, s3 *minio.Client, prefix string, further ...string) string {
	file := filepath.Join(c.TempDir(), "store")
	settings := strings.Join(append(s3Settings(s3.EndpointURL().String())[1:], further...), "\n")
	c.must(os.WriteFile(file, []byte(strings.ReplaceAll(settings, "rsm.config.storage.", "")), 0o600))
	return " --store s3://" + bucket + "/" + prefix + " --store-config " + file
}

func TestS3BackupRefusesAWrongBucketOrLogin(t *testing.T) {
	s3 := storetest.StartSeaweed(t)
	c := startCluster(t, 1, map[string]*string{"remote.storage.enable": new("false")}, s3Settings(s3.EndpointURL().String())...)
	source := " --bootstrap-server " + c.nodes[0].Bootstrap
	var commands sync.WaitGroup // each retries for some seconds
	for cause, store := range map[string]string{
		"bucket":    strings.Replace(storeFlags(c, s3, "backup"), "s3://"+bucket, "s3://absent", 1),
		"signature": storeFlags(c, s3, "backup", "aws.secret.access.key=wrong"),
	} {
		for _, line := range []string{"run --once" + source, "restore" + source, "list", "verify", "expire --keep 1d"} {
			commands.Go(func() {
				if out, err := servertest.Ottla(t, strings.Fields("backup "+line+store)...); err == nil || !strings.Contains(strings.ToLower(out), cause) {
					t.Errorf("%s ends with %v, and should name the %s:\n%s", line, err, cause, out)
				}
			})
		}
	}
	commands.Wait()
	if exists, err := s3.BucketExists(t.Context(), "absent"); exists || err != nil || len(c.objects(s3, "")) > 0 {
		t.Errorf("the store has changed: %v", err)
	}
}
