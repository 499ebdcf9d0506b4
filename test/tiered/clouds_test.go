//go:build interop

package tiered

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/remotestore"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

func TestAzureAndGoogle(t *testing.T) {
	const localMiB = 2
	for _, name := range []string{"Azurite", "fake-gcs-server"} {
		t.Run(name, func(t *testing.T) {
			server := storetest.Servers[name](t)
			settings := []string{"ottla.remote.storage.url=" + server.URL + "/cluster"}
			for key, value := range server.Settings {
				settings = append(settings, "rsm.config.storage."+key+"="+value)
			}
			c := startCluster(t, 3, map[string]*string{"local.retention.bytes": new(fmt.Sprint(localMiB << 20))}, settings...)
			described, err := c.admin.DescribeBrokerConfigs(c.deadline(), 1)
			c.must(err)
			secret := server.Settings["azure.account.key"] + server.Settings["gcs.credentials.json"]
			if slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == secret }) {
				t.Error("DescribeConfigs reveals the secret")
			}
			c.transact()
			c.send(c.client(), 8*perMiB)
			c.awaitTiered((localMiB + 1) * perMiB)
			c.verify()

			store, err := remotestore.Open(real.New(real.Options{}), server.URL, server.Settings, nil)
			c.must(err)
			defer store.Close()
			isEmpty := func() bool {
				result := make(chan bool)
				store.ListAfter("cluster/", "", 1, func(objects []env.ObjectInfo, err error) { result <- err == nil && len(objects) == 0 })
				return <-result
			}
			if isEmpty() {
				t.Fatal("the store has no object under the prefix")
			}
			c.deleteTopic()
			await(t, "the store is empty", isEmpty)
		})
	}
}
