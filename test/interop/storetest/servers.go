//go:build interop

package storetest

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// The bucket of every server, and the login of SeaweedFS.
const (
	Bucket, Region       = "segments", "us-east-1"
	AccessKey, SecretKey = "test-access", "test-secret"
)

// Server is a running store with an empty bucket.
type Server struct {
	URL string
	// Settings are those under rsm.config.storage., with parts of 5 MiB. EndpointKey is one of them.
	Settings    map[string]string
	EndpointKey string
}

// Servers has the function that starts each store.
var Servers = map[string]func(testing.TB) Server{"SeaweedFS": startS3, "Azurite": StartAzurite, "fake-gcs-server": StartGCS}

const partBytes = "5242880"

// awaitBucket creates the bucket as soon as the server responds.
func awaitBucket(t testing.TB, server *servertest.Server, create func() error) {
	t.Helper()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(2 * time.Minute); ; <-poll.C {
		switch err := create(); {
		case err == nil:
			return
		case !server.Running(), time.Now().After(deadline):
			t.Fatal(err, "\n", server.Log())
		}
	}
}

// StartSeaweed runs an S3 server, and returns a client of it.
func StartSeaweed(t testing.TB) *minio.Client {
	t.Helper()
	dir, ports := t.TempDir(), servertest.FreePorts(t, 8)
	identities := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`, AccessKey, SecretKey)
	if err := os.WriteFile(dir+"/s3.json", []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.ip.bind=127.0.0.1",
		"-s3.config=" + dir + "/s3.json", "-s3.port.iceberg=0", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32", "-volume.minFreeSpace=0", "-volume.preStopSeconds=0"}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[2*i+1]))
	}
	server := servertest.LaunchProgram(t, "weed", args...)
	client, err := minio.New(fmt.Sprint("127.0.0.1:", ports[0]), &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: Region, MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	awaitBucket(t, server, func() error { return client.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{}) })
	return client
}

func startS3(t testing.TB) Server {
	return Server{"s3://" + Bucket, map[string]string{
		"s3.endpoint.url": StartSeaweed(t).EndpointURL().String(), "s3.region": Region, "s3.multipart.upload.part.size": partBytes,
		"aws.access.key.id": AccessKey, "aws.secret.access.key": SecretKey,
	}, "s3.endpoint.url"}
}

// StartAzurite runs the emulator of Azure Blob Storage.
func StartAzurite(t testing.TB) Server {
	t.Helper()
	const account = "test"
	key, port := base64.StdEncoding.EncodeToString([]byte(SecretKey)), fmt.Sprint(servertest.FreePorts(t, 1)[0])
	server := servertest.LaunchProgram(t, "env", "AZURITE_ACCOUNTS="+account+":"+key, "azurite-blob", "--blobHost", "127.0.0.1", "--blobPort", port,
		"--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck", "--silent")
	endpoint := "http://127.0.0.1:" + port + "/" + account
	login, err := container.NewSharedKeyCredential(account, key)
	if err != nil {
		t.Fatal(err)
	}
	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{Retry: policy.RetryOptions{MaxRetries: -1}}}
	client, err := container.NewClientWithSharedKeyCredential(endpoint+"/"+Bucket, login, options)
	if err != nil {
		t.Fatal(err)
	}
	awaitBucket(t, server, func() error { _, err := client.Create(t.Context(), nil); return err })
	return Server{"azblob://" + Bucket, map[string]string{
		"azure.endpoint.url": endpoint, "azure.account.name": account, "azure.account.key": key, "azure.upload.block.size": partBytes,
	}, "azure.endpoint.url"}
}

// StartGCS runs the emulator of Google Cloud Storage, which checks no token.
func StartGCS(t testing.TB) Server {
	t.Helper()
	port := fmt.Sprint(servertest.FreePorts(t, 1)[0])
	server := servertest.LaunchProgram(t, "fake-gcs-server", "-scheme=http", "-host=127.0.0.1", "-port="+port, "-backend=memory", "-log-level=error")
	endpoint := "http://127.0.0.1:" + port
	awaitBucket(t, server, func() error {
		resp, err := http.Post(endpoint+"/storage/v1/b", "application/json", strings.NewReader(`{"name":"`+Bucket+`"}`))
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
	return Server{"gs://" + Bucket, map[string]string{
		"gcs.endpoint.url": endpoint, "gcs.credentials.json": `{"access_token":"dummy"}`, "gcs.resumable.upload.chunk.size": partBytes,
	}, "gcs.endpoint.url"}
}
