package real

import (
	"errors"
	"syscall"
	"testing"
)

func TestThePortOfAStoppedNodeIsNotGivenToAnotherCluster(t *testing.T) {
	var owner, other Ports
	defer other.Close()
	addr, err := owner.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the node starts and stops
		l, err := owner.Listen(addr)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if err := other.reserveWithLease(addr); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("while the node is down: %v", err)
		}
	}
	if err := errors.Join(owner.Close(), other.reserveWithLease(addr)); err != nil {
		t.Errorf("after the cluster's end: %v", err)
	}
}
