//go:build interop

package tiered

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// dialect is how a service lists its objects.
type dialect struct {
	scheme, settings      string // the settings have a verb for the endpoint
	from, token, limit    string // query parameters
	page, item, separator string // formats, of the items with the next token and of a key with its size
}

var dialects = map[string]dialect{
	"S3": {
		"s3", "s3.endpoint.url=%s\ns3.region=r\naws.access.key.id=a\naws.secret.access.key=b", "start-after", "continuation-token", "max-keys",
		"<ListBucketResult>%s<NextContinuationToken>%s</NextContinuationToken></ListBucketResult>",
		"<Contents><Key>%s</Key><Size>%d</Size></Contents>", "",
	},
	"Azure": {
		"azblob", "azure.endpoint.url=%s/account\nazure.account.name=account\nazure.account.key=a2V5", "startFrom", "marker", "maxresults",
		"<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>",
		"<Blob><Name>%s</Name><Properties><Content-Length>%d</Content-Length></Properties></Blob>", "",
	},
	"Google": {
		"gs", "gcs.endpoint.url=%s\ngcs.credentials.default=false", "startOffset", "pageToken", "maxResults",
		`{"kind":"storage#objects","items":[%s],"nextPageToken":%q}`, `{"name":%q,"size":"%d"}`, ",",
	},
}

// countingBucket serves the reads and the listings of a service. The emulators would take minutes to fill.
type countingBucket struct {
	dialect
	stored               *slowBucket
	requests, listedKeys atomic.Int64
}

func (b *countingBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.requests.Add(1)
	if r.URL.Query().Has("prefix") {
		b.list(w, r)
		return
	}
	parts := strings.Split(r.URL.Path, "/")
	if o := b.stored.objects[strings.Join(parts[len(parts)-2:], "/")]; o != nil {
		http.ServeContent(w, r, "", time.Unix(1, 0), io.NewSectionReader(b.stored.file, o.position, o.size))
		return
	}
	if b.scheme == "gs" {
		http.Error(w, `{"error": {"message": "No such object"}}`, http.StatusNotFound)
		return
	}
	w.Header().Set("X-Ms-Error-Code", "BlobNotFound")
	http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
}

func (b *countingBucket) list(w io.Writer, r *http.Request) {
	query, keys := r.URL.Query(), b.stored.keys
	limit, _ := strconv.Atoi(query.Get(b.limit))
	first := query.Get(b.from)
	if b.scheme == "s3" { // the others include that key
		first += "\x00"
	}
	from, _ := slices.BinarySearch(keys, max(query.Get("prefix"), cmp.Or(query.Get(b.token), first)))
	end, _ := slices.BinarySearch(keys, query.Get("prefix")+"\xff")
	var items []string
	for _, key := range keys[from:min(end, from+limit)] {
		items = append(items, fmt.Sprintf(b.item, key, b.stored.objects[key].size))
	}
	b.listedKeys.Add(int64(len(items)))
	var next string
	if from+limit < end {
		next = keys[from+limit]
	}
	if next != "" && b.scheme == "s3" {
		items = append(items, "<IsTruncated>true</IsTruncated>")
	}
	fmt.Fprintf(w, b.page, strings.Join(items, b.separator), next)
}

// A real expiry adds one request for each object that it deletes.
func TestAzureAndGoogleAndS3TakeLinearRequestsForUpkeep(t *testing.T) {
	const constant = 50
	for _, checkpoints := range []int64{120, 1200} {
		c := &cluster{topic: &topic{TB: t}}
		stored := c.generateBackup(1, checkpoints)
		for service, d := range dialects {
			b := &countingBucket{dialect: d, stored: stored}
			server := httptest.NewServer(b)
			t.Cleanup(server.Close)
			file := filepath.Join(t.TempDir(), "store")
			c.must(os.WriteFile(file, fmt.Appendf(nil, d.settings, server.URL), 0o600))
			for line, each := range map[string]struct{ requests, listedKeys int64 }{
				"list": {0, 0}, "list --sizes": {1, 1}, "verify": {5, 2}, "expire --dry-run --keep 0s": {1, 2}, "expire --dry-run --keep 1y": {0, 1},
			} {
				c.run("backup " + line + " --store " + d.scheme + "://" + bucket + " --store-config " + file)
				requests, listedKeys := b.requests.Swap(0), b.listedKeys.Swap(0)
				t.Logf("%s, %d checkpoints, %s: %d requests, %d listed keys", service, checkpoints, line, requests, listedKeys)
				if requests > each.requests*checkpoints+constant || listedKeys > each.listedKeys*checkpoints+constant {
					t.Errorf("want at most %+v for each checkpoint", each)
				}
			}
		}
	}
}
