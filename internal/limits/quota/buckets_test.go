package quota

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestBucketsAreBounded(t *testing.T) {
	x := &meter{buckets: map[Client]*bucket{}}
	long := strings.Repeat("x", 100)
	for i := range maxBuckets + 10 {
		x.bucket(Client{ClientID: fmt.Sprint(long, i)}, 1, 0).level++
	}
	if len(x.buckets) != maxBuckets || x.overflow.level != 10 {
		t.Errorf("%d buckets, and %v in the shared one", len(x.buckets), x.overflow.level)
	}
	for group := range x.buckets {
		if len(group.ClientID) > maxKeyBytes {
			t.Fatalf("a key of %d bytes", len(group.ClientID))
		}
	}
	if x.bucket(Client{ClientID: "later"}, 1, time.Minute); len(x.buckets) != 1 {
		t.Errorf("%d buckets after the others have drained", len(x.buckets))
	}
}
