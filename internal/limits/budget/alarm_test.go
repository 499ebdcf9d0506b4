package budget

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env/real"
)

func TestAlarmLastsWhileClientsAreHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conditions := condition.NewSet(time.Now)
		alarm := NewAlarm(real.New(real.Options{}), conditions, condition.MemoryLimit)
		after := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			got := ""
			for _, c := range conditions.All() {
				got += c.Detail
			}
			if got != want {
				t.Errorf("the condition is %q, want %q", got, want)
			}
		}
		alarm.Refused("a")
		done := alarm.Waiting("b")
		after(50*time.Second, "clients have reached a, b")
		alarm.Refused("a")
		after(50*time.Second, "clients have reached a, b")
		after(time.Hour, "clients have reached b")
		done()
		after(59*time.Second, "clients have reached b")
		after(time.Second, "")
	})
}
