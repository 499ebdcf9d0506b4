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
	if len(m.refused) != maxCountedAddresses+1 || m.refused["client-0"] != 2 ||
		m.refused[otherAddresses] != 1000-2*maxCountedAddresses {
		t.Errorf("counts: %v", m.refused)
	}
}
