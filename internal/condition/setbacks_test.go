package condition

import (
	"fmt"
	"testing"
	"time"
)

func TestSetbacksNeedRepeatsAreBoundedAndExpire(t *testing.T) {
	s, now := setAt()
	expect := func(want int) {
		t.Helper()
		if got := s.Setbacks(); len(got) != want {
			t.Errorf("got %v, want %d setbacks", got, want)
		}
	}
	for range minRepeats {
		expect(0)
		for i := range 1000 {
			s.Refuse(Refusal{Case: Case{Reason: DeniedClusterAction, User: fmt.Sprint("User:", i)}})
		}
		s.Refuse(Refusal{Case: Case{Reason: LoginFailed, Address: "b:9092"}, Detail: "wrong password"})
	}
	expect(shareRows[ofReason] + 1)
	s.Reached("b:9092")
	expect(shareRows[ofReason])
	*now = now.Add(16 * time.Second)
	expect(0)
}

func TestAFailureToConnectOutlivesTheNextAttempt(t *testing.T) {
	s, now := setAt()
	s.Refuse(Refusal{Case: Case{Reason: ConnectFailed, Address: "b:9092"}})
	*now = now.Add(40 * time.Second) // the longest default attempt, with its jitter and the pause before it
	if len(s.Setbacks()) != 1 {
		t.Error("the failure is forgotten while the next attempt still runs")
	}
	s.Reached("b:9092")
	if got := s.Setbacks(); got != nil {
		t.Errorf("a connection has succeeded, and the setbacks are %v", got)
	}
}
