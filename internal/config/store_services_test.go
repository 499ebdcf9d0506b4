package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsOfAzureAndGoogle(t *testing.T) {
	const (
		url     = remoteURLKey + "="
		key     = " rsm.config.storage."
		backend = storeClassKey + "=" + aivenStoreClass + key + "backend.class="
		account = key + "azure.account.name=a"
	)
	for settings, want := range map[string]string{
		url + "gs://b/p":               "gs|b|p/",
		url + "azblob://c/p" + account: "azblob|c|p/",
		backend + aivenGCSClass + key + "gcs.bucket.name=b rsm.config.key.prefix=p-":             "gs|b|p-",
		backend + aivenAzureClass + key + "azure.container.name=c" + account:                     "azblob|c|",
		url + "s3://b" + key + "azure.account.key=hunter2" + key + "azure.sas.token=x":           "s3|b|",
		url + "gs://b" + key + "gcs.credentials.path=/f" + key + "gcs.credentials.default=false": "gs|b|",

		backend + aivenGCSClass + key + "s3.bucket.name=b": "no store is named",
		backend + aivenS3Class + " " + url + "gs://b":      "another store",
		url + "gs://b" + key + "gcs.bucket.name=other":     "another store",
		url + "azblob://c": "account is not named",
		url + "azblob://c" + account + key + "azure.account.key=hunter2" + key + "azure.sas.token=hunter2": "exclude each other",
		url + "azblob://c" + account + key + "azure.connection.string=hunter2":                             "exclude each other",
		url + "gs://b" + key + "gcs.credentials.json=hunter2" + key + "gcs.credentials.default=true":       "exclude each other",
		url + "gs://b" + key + "gcs.resumable.upload.chunk.size=300000":                                    "multiple of 262144",
	} {
		r, err := tieredBroker(t, settings).RemoteStorage()
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s|%s|%s", r.Service, r.Bucket, r.KeyPrefix)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
	if _, err := ParseStore("gs://b", map[string]string{"aws.session.token": "x"}); err == nil {
		t.Error("a tool ignores a setting of another service")
	}
}
