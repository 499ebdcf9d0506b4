package monitor

import (
	"net/http"
	"runtime"
	"testing"
)

func TestContentionIsSampledUntilTheLastRequestEnds(t *testing.T) {
	fraction := func() int { return runtime.SetMutexProfileFraction(-1) }
	during := 0
	whileSampling(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		whileSampling(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(nil, nil)
		during = fraction()
	})).ServeHTTP(nil, nil)
	if during != 1 || fraction() != 0 {
		t.Errorf("the sampling fraction is %d during a request and %d after it, want 1 and 0", during, fraction())
	}
}
