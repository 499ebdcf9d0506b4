package objectstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestS3TakesTheEnvironmentsRegionIfTheBucketHidesItsOwn(t *testing.T) {
	t.Setenv("AWS_REGION", "eu-west-1")
	for location, want := range map[string]string{"": "/eu-west-1/", "ap-south-1": "/ap-south-1/"} {
		store := startCloud(t, func(_ string, o *env.ObjectStoreOptions) {
			*o = signed(*o)
			o.Region = ""
		}, func(w http.ResponseWriter, r *http.Request) {
			switch isLookup := r.URL.Query().Has("location"); {
			case isLookup && location != "":
				fmt.Fprintf(w, "<LocationConstraint>%s</LocationConstraint>", location)
			case !isLookup && strings.Contains(r.Header.Get("Authorization"), want):
				w.WriteHeader(http.StatusNoContent)
			default:
				http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			}
		})
		if err := await(func(done func(error)) { store.Delete("k", done) }); err != nil {
			t.Errorf("the request is not signed for %s: %v", want, err)
		}
	}
}

func TestS3WithoutConditionalWritesIsUnsupported(t *testing.T) {
	store := startCloud(t, func(_ string, o *env.ObjectStoreOptions) {
		*o = signed(*o)
		o.Region = "us-east-1"
	}, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
	})
	err := await(func(done func(error)) {
		store.PutIfAbsent("k", io.NewSectionReader(strings.NewReader("v"), 0, 1), done)
	})
	if !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("the write fails with %v", err)
	}
}

func TestAzureListsFromAKeyOn(t *testing.T) {
	store := startCloud(t, withSAS, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("startFrom") != "a/b c" {
			t.Errorf("the query is %s", r.URL.RawQuery)
		}
		fmt.Fprint(w, "<EnumerationResults><Blobs/></EnumerationResults>")
	})
	if err := await(func(done func(error)) {
		store.ListAfter("a/", "a/b c", 1, func(_ []env.ObjectInfo, err error) { done(err) })
	}); err != nil {
		t.Error(err)
	}
}

func TestATokenRequestIsRetried(t *testing.T) {
	var requests atomic.Int32
	store := startCloud(t, func(server string, o *env.ObjectStoreOptions) {
		o.GCS = &env.GCSLogin{Credentials: func() ([]byte, error) {
			return fmt.Appendf(nil, `{"type": "authorized_user", "refresh_token": "r", "token_uri": "%s/token"}`, server), nil
		}}
	}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/token":
			fmt.Fprint(w, "v")
		case requests.Add(1) == 1 || r.FormValue("refresh_token") != "r":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"access_token": "t"}`)
		}
	})
	if err := store.read(); err != nil || requests.Load() != 2 {
		t.Errorf("the read ends with %v after %d token requests", err, requests.Load())
	}
}
