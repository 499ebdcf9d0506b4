package protocol

import "testing"

// A further throttle must not make the updates of an older follower too short.
func TestStreamUpdateOfAnEarlierReleaseIsRead(t *testing.T) {
	var req FetchRequest
	req.SetStreamUpdate(StreamUpdate{})
	req.UnknownTags[0].Value = []byte{7: 5, 8: 1, 16: 6, 24: 7} // as 0.9.0 sends it
	u, ok := req.StreamUpdate()
	if !ok || u.Received != 5 || !u.Probe || u.Credits[FollowerThrottle] != 6 || u.Credits[BalancerThrottle] != 7 {
		t.Errorf("got %+v, %t", u, ok)
	}
}
