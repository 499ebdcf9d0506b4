package objectstore

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
)

// gcs is the backend for one bucket of Google Cloud Storage, through its JSON API.
type gcs struct {
	httpBackend
	objectsURL, uploadURL string
	chunkBytes            int64
	tokens                *googleTokens // nil for anonymous requests
}

func openGCS(ctx context.Context, o env.ObjectStoreOptions, authorities []*x509.Certificate) (*gcs, error) {
	endpoint, err := checkEndpoint(cmp.Or(o.Endpoint, "https://storage.googleapis.com"))
	if err != nil {
		return nil, err
	}
	path := "/storage/v1/b/" + url.PathEscape(o.Bucket) + "/o"
	g := &gcs{
		httpBackend: newHTTPBackend(authorities), objectsURL: endpoint + path, uploadURL: endpoint + "/upload" + path,
		chunkBytes: cmp.Or(o.PartBytes, defaultPartBytes),
	}
	if !o.GCS.IsAnonymous {
		g.tokens = newGoogleTokens(ctx, g.tokenClient(), o)
	}
	return g, nil
}

// gcsCall is a request to the API.
type gcsCall struct {
	method, url string
	header      map[string]string
	body        io.Reader
	size        int64 // of the body
}

// statusIncomplete is the response to a chunk of an upload that needs more.
const statusIncomplete = http.StatusPermanentRedirect

// do sends a request, and returns an error for a response that is no success.
func (g *gcs) do(ctx context.Context, c gcsCall) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, c.method, c.url, c.body)
	if err != nil {
		return nil, withoutURL(err)
	}
	req.ContentLength = c.size
	for key, value := range c.header {
		req.Header.Set(key, value)
	}
	if g.tokens != nil {
		token, err := g.tokens.get()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", env.ErrNoCredentials, err)
		}
		token.SetAuthHeader(req)
	}
	resp, err := g.client.Do(req)
	if err != nil || resp.StatusCode < http.StatusMultipleChoices || resp.StatusCode == statusIncomplete && c.method == http.MethodPut {
		return resp, withoutURL(err)
	}
	defer resp.Body.Close()
	return nil, classifyGCS(resp)
}

func classifyGCS(resp *http.Response) error {
	const maxErrorBytes = 16 << 10
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	var parsed struct{ Error struct{ Message string } }
	_ = json.Unmarshal(text, &parsed) // the errors of downloads are plain text
	r := &refusal{resp.StatusCode, strings.Join(strings.Fields(cmp.Or(parsed.Error.Message, string(text))), " ")}
	switch {
	case r.status == http.StatusPreconditionFailed && resp.Request.Method != http.MethodGet && resp.Request.Method != http.MethodDelete:
		return env.ErrObjectExists
	case r.status == http.StatusBadRequest && strings.Contains(strings.ToUpper(r.reason), "CRC32C"):
		return fmt.Errorf("%w: %w", env.ErrDamagedInTransit, r)
	}
	return r.classify()
}

// doJSON sends a request, and decodes its response.
func doJSON[T any](ctx context.Context, g *gcs, c gcsCall) (result T, err error) {
	resp, err := g.do(ctx, c)
	if err != nil {
		return result, err
	}
	return decode[T](resp)
}

func decode[T any](resp *http.Response) (result T, err error) {
	const maxBytes = 16 << 20 // a page has at most 1,000 names of 1,024 bytes
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes))
	if err == nil {
		err = json.Unmarshal(text, &result)
	}
	return result, err
}

// doOnObject sends a request for an object. A missing bucket and a wrong endpoint give the same status as a
// missing object, so unless the response names the object as the cause, a listing has to confirm the bucket.
func (g *gcs) doOnObject(ctx context.Context, key string, c gcsCall) (*http.Response, error) {
	resp, err := g.do(ctx, c)
	r, isRefused := errors.AsType[*refusal](err)
	if !isRefused || r.status != http.StatusNotFound {
		return resp, err
	}
	if !strings.HasPrefix(r.reason, "No such object") {
		if err := g.list(ctx, listing{prefix: key, isRecursive: true, pageSize: 1}, func(env.ObjectInfo) bool { return false }); err != nil {
			return nil, err
		}
	}
	return nil, env.ErrObjectMissing
}

func (g *gcs) objectURL(key string) string {
	return g.objectsURL + "/" + strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
}

func (g *gcs) open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	c := gcsCall{method: http.MethodGet, url: g.objectURL(key) + "?alt=media"}
	if length >= 0 {
		c.header = map[string]string{"Range": fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)}
	}
	resp, err := g.doOnObject(ctx, key, c)
	if err != nil {
		return nil, 0, err
	}
	if offset > 0 && resp.StatusCode != http.StatusPartialContent {
		return nil, 0, errors.Join(errRangeIgnored, resp.Body.Close())
	}
	return resp.Body, resp.ContentLength, nil
}

func (g *gcs) delete(ctx context.Context, key string) error {
	resp, err := g.doOnObject(ctx, key, gcsCall{method: http.MethodDelete, url: g.objectURL(key)})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// gcsPage is a page of a listing.
type gcsPage struct {
	Kind, NextPageToken string
	Items               []struct {
		Name string
		Size int64 `json:",string"`
	}
}

func (g *gcs) list(ctx context.Context, l listing, found func(env.ObjectInfo) bool) error {
	query := url.Values{"prefix": {l.prefix}, "maxResults": {strconv.Itoa(l.pageSize + 1)}, "fields": {"kind,nextPageToken,items(name,size)"}}
	if l.after != "" {
		query.Set("startOffset", l.after)
	}
	if !l.isRecursive {
		query.Set("delimiter", "/")
	}
	for {
		page, err := doJSON[gcsPage](ctx, g, gcsCall{method: http.MethodGet, url: g.objectsURL + "?" + query.Encode()})
		if err != nil {
			return err
		}
		if page.Kind != "storage#objects" {
			return errors.New("the response is no listing of a bucket")
		}
		for _, item := range page.Items {
			if l.includes(item.Name) && !found(env.ObjectInfo{Key: item.Name, Size: item.Size}) {
				return nil
			}
		}
		if page.NextPageToken == "" {
			return nil
		}
		query.Set("pageToken", page.NextPageToken)
	}
}
