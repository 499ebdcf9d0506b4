package monitor

import (
	"net/http"
	"runtime"
	"sync"
	"time"
)

// blockSampleTime is the average time that goroutines spend blocked between two samples.
const blockSampleTime = 10 * time.Microsecond

// samplers counts the running requests for a mutex or block profile. The sampling rates belong to the
// process, which may have several nodes.
var samplers struct {
	sync.Mutex
	count int
}

// whileSampling has the runtime sample contention while a request runs. That costs CPU time, so it is off
// otherwise, and only a request with ?seconds= collects anything.
func whileSampling(profile http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		addSamplers(1)
		defer addSamplers(-1)
		profile.ServeHTTP(w, r)
	})
}

func addSamplers(n int) {
	samplers.Lock()
	defer samplers.Unlock()
	samplers.count += n
	on := min(samplers.count, 1)
	runtime.SetMutexProfileFraction(on)
	runtime.SetBlockProfileRate(on * int(blockSampleTime))
}
