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

func TestVotersThatShareAnAddressAreNamed(t *testing.T) {
	for addresses, want := range map[string]string{
		"localhost:9093 localhost:9093 localhost:9093": "The voters 1,2,3 have the same address localhost:9093",
		"KAFKA-1:9093 kafka-2:9093 kafka-1:9093":       "The voters 1,3 have the same address kafka-1:9093",
		"kafka-1:9093 localhost:9093 127.0.0.1:9093":   "The voters 2,3 have the same address 127.0.0.1:9093",
		"localhost:9093 localhost:9094 127.0.0.1:9095": "",
		"127.0.0.1:9093 127.0.0.2:9093 127.0.0.3:9093": "",
		"localhost:9093": "",
	} {
		o := Observation{Quorum: &Quorum{Leader: 1}, VoterAddresses: map[int32]string{}}
		for i, address := range strings.Fields(addresses) {
			o.VoterAddresses[int32(i+1)] = address
		}
		got := ""
		if findings, _ := o.Diagnose(); len(findings) > 0 && findings[0].Severity == Degraded {
			got = findings[0].Title
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", addresses, got, want)
		}
	}
}
