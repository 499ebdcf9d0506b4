package quorum

import "testing"

func TestAVoterRunsOnceItHasFetchedTwice(t *testing.T) {
	fetches := fetchCounts{}
	var isRunning map[int32]bool
	for _, times := range [][2]int64{{100, 100}, {600, 600}, {600, 600}, {1100, 600}} {
		isRunning = fetches.running(&View{Leader: 1, Voters: []Replica{{ID: 1}, {ID: 2, LastFetch: times[0]}, {ID: 3, LastFetch: times[1]}}})
	}
	if !isRunning[1] || !isRunning[2] || isRunning[3] {
		t.Errorf("running: %v", isRunning)
	}
}
