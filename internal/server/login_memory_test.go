package server

import (
	"fmt"
	"testing"
)

func TestRefusedLoginsHaveBoundedLabels(t *testing.T) {
	var m loginMemory
	for i := range 1000 {
		m.countRefusal(fmt.Sprint("client-", i%500))
	}
	if len(m.refused) != namedAddresses+1 || m.refused["client-0"] != 2 || m.refused[otherAddresses] != 1000-2*namedAddresses {
		t.Errorf("counts: %v", m.refused)
	}
}
