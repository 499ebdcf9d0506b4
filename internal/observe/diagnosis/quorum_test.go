package diagnosis

import (
	"strings"
	"testing"
)

func TestSilentVotersAreAnOutageOnlyWithoutAMajority(t *testing.T) {
	for silent, want := range map[int]Severity{1: Degraded, 2: Outage} {
		voters := []Voter{{ID: 1}, {ID: 2}, {ID: 3}}
		for i := range silent {
			voters[i].IsSilent = true
			voters[i].State = "no fetch"
		}
		o := Observation{Quorum: &Quorum{Leader: 3, Voters: voters}}
		findings, _ := o.Diagnose()
		if got := findings[0].Severity; got != want {
			t.Errorf("%d silent voters: %v, want %v", silent, got, want)
		}
	}
}

func TestAnAddressIsDoubtedOnlyWhileAControllerCouldFenceItsBroker(t *testing.T) {
	for leader, want := range map[int32]bool{1: true, NoNode: false} {
		o := Observation{Quorum: &Quorum{Leader: leader}}
		f := o.unreachableBroker(Node{ID: 2, Address: "kafka-2:9092", Failure: &Failure{Step: Connection}})
		if got := strings.Contains(strings.Join(f.Remedies, " "), "advertised.listeners"); got != want {
			t.Errorf("with leader %d: %q", leader, f.Remedies)
		}
	}
}
