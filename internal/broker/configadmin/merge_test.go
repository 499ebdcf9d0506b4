package configadmin

import (
	"strconv"
	"testing"
)

func TestMergingLooksAtEachResultOnce(t *testing.T) {
	const n = 3000
	results, fromController := make([]incrementalResult, n), make([]incrementalResult, n)
	for i := range n {
		results[i] = incrementalResult{ResourceName: strconv.Itoa(i), ErrorCode: -1}
		fromController[n-1-i] = incrementalResult{ResourceName: strconv.Itoa(i), ErrorCode: int16(i)}
	}
	looks := 0
	mergeResults(results, fromController, func(r incrementalResult) resourceKey {
		looks++
		return resourceKey{r.ResourceType, r.ResourceName}
	})
	if looks > 2*n {
		t.Errorf("%d looks at twice %d results", looks, n)
	}
	for i, r := range results {
		if int(r.ErrorCode) != i {
			t.Fatalf("result %d is %+v", i, r)
		}
	}
}
