package real

import "testing"

func TestPortsAreNotChosenTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 2000 {
		port := nextPort()
		if seen[port] || port < firstPort || port >= endPort {
			t.Fatalf("port %d is repeated or out of range", port)
		}
		seen[port] = true
	}
}
