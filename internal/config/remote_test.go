package config

import (
	"fmt"
	"strings"
	"testing"
)

func tieredBroker(t *testing.T, settings string) *Node {
	t.Helper()
	entries, _ := ParseProperties("", []byte(strings.ReplaceAll("process.roles=broker node.id=1 controller.listener.names=C "+
		"controller.quorum.bootstrap.servers=a:1 remote.log.storage.system.enable=true "+settings, " ", "\n")))
	n, err := New(entries)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestRemoteStorageSettings(t *testing.T) {
	const (
		url   = remoteURLKey + "="
		aiven = storeClassKey + "=" + aivenStoreClass + " rsm.config.storage.s3.bucket.name=b "
		local = storeClassKey + "=" + localStoreClass + " "
	)
	for settings, want := range map[string]string{
		url + "file:///a/b/":                    "/a/b|||false",
		url + "s3://b":                          "|b||true",
		url + "s3://b/p/q":                      "|b|p/q/|true",
		aiven + "rsm.config.key.prefix=p-":      "|b|p-|true",
		local + storePrefixKey + "=x. x.dir=/d": "/d|||false",

		"":                          "no store is named",
		url + "ftp://b":             "must be file:",
		url + "file://relative/dir": "must be file:",
		url + "s3://id:hunter2@b":   "without credentials",
		aiven + url + "s3://other":  "another store",
		aiven + url + "s3://b/p":    "another store",
		local + url + "s3://b":      "another store",
		url + "s3://b " + storeClassKey + "=com.example.Store":           "com.example.Store",
		aiven + metadataClassKey + "=com.example.Metadata":               "com.example.Metadata",
		aiven + "rsm.config.storage.backend.class=GcsStorage":            "GcsStorage",
		aiven + "rsm.config.compression.enabled=TRUE":                    "compression.enabled is true",
		aiven + "rsm.config.encryption.enabled=true":                     "encryption.enabled is true",
		aiven + "rsm.config.segment.format=iceberg":                      "iceberg",
		aiven + "rsm.config.chunk.size=0":                                "rsm.config.chunk.size",
		aiven + "rsm.config.storage.aws.secret.access.key=hunter2":       "set together",
		aiven + "rlmm.config.remote.log.metadata.topic.num.partitions=x": "use a 32-bit integer",
	} {
		n := tieredBroker(t, settings)
		got := fmt.Sprint(n.CheckSupported())
		if r, err := n.RemoteStorage(); err == nil {
			got = fmt.Sprintf("%s|%s|%s|%t", r.Dir, r.Bucket, r.KeyPrefix, r.AivenLayout)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
}

func TestPluginSettingsWithoutEffectAreReported(t *testing.T) {
	n := tieredBroker(t, remoteURLKey+"=s3://b rsm.config.chunk.size=5 rsm.config.fetch.chunk.cache.class=DiskChunkCache "+
		"rsm.config.fetch.chunk.cache.size=99999999999 rlmm.config.remote.log.metadata.common.client.security.protocol=SSL")
	r, err := n.RemoteStorage()
	if err != nil || len(n.Ignored()) != 3 || r.Long("chunk.size") != 5 || r.Long("fetch.chunk.cache.size") != 128<<20 {
		t.Errorf("%+v, ignored %v, %v", r, n.Ignored(), err)
	}
}
