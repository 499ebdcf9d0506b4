package replica

import "time"

const (
	// routeSamples is how many pushes must show a longer route, without a round trip in between that shows none.
	routeSamples = 12
	// maxRouteSampleBytes keeps a wrong result, as from a disk that stalls for each window, from feeding on its own queue.
	maxRouteSampleBytes = 4 * fullPushBytes
)

// routeDetector notices that the route of a saturated stream has become longer. The window would take that
// delay for a queue, and stay at its minimum. A queue spreads the follower's reports evenly over the
// delay. If they arrive close together instead, the link is idle for the rest of the time.
type routeDetector struct {
	lastReportAt, lastSampleAt time.Duration
	samples                    int
	shortest                   time.Duration
}

// onReport takes a push that is reported as received, and returns the round trip: the known one, or a longer one.
func (d *routeDetector) onReport(p *sentPush, now, known time.Duration) time.Duration {
	took, gap, bytes := now-p.sentAt, now-d.lastReportAt, p.ahead.total+p.load.total
	d.lastReportAt = now
	if gap == 0 || p.load.total < smallPushBytes || bytes > maxRouteSampleBytes {
		return known
	}
	// The link and the follower needed at most gap for this push, which bounds the time of all bytes in flight.
	unexplained := took - time.Duration(float64(gap)*float64(bytes)/float64(p.load.total))
	if unexplained < 2*known+queueSlack || unexplained < took/4 {
		return known
	}
	if d.samples == 0 || now-d.lastSampleAt > took*3/2 {
		d.samples, d.shortest = 0, unexplained
	}
	d.samples, d.shortest, d.lastSampleAt = d.samples+1, min(d.shortest, unexplained), now
	if d.samples < routeSamples {
		return known
	}
	d.samples = 0
	return max(known, d.shortest)
}
