package objectstore

import (
	"io"
	"net/http"
	"strings"
)

// regionFallback supplies the environment's region if the store refuses GetBucketLocation, which the
// library sends when no region is configured. The library would assume us-east-1. The store's own
// response comes first, because a pod's AWS_REGION is often not that of its backup's bucket.
type regionFallback struct {
	http.RoundTripper
	region string
}

func (f regionFallback) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := f.RoundTripper.RoundTrip(req)
	if err != nil || f.region == "" || resp.StatusCode != http.StatusForbidden || !req.URL.Query().Has("location") {
		return resp, err
	}
	_ = resp.Body.Close() // nothing reads the refusal
	body := strings.NewReader("<LocationConstraint>" + f.region + "</LocationConstraint>")
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(body), ContentLength: body.Size(), Request: req}, nil
}
