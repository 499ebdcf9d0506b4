package election

import (
	"testing"

	"github.com/ottla-io/ottla/internal/metadata/registration"
)

func TestMissedDeletion(t *testing.T) {
	starts := func(offset int64, epoch int32, isConfirmed bool) *Log {
		return &Log{Epochs: []Epoch{{epoch, offset}}, StartOffset: offset, EndOffset: 90, IsStartConfirmed: isConfirmed}
	}
	for name, c := range map[string]struct {
		second, third *Log // the elected log starts at offset 10
		want          registration.Deletion
	}{
		"no deletion":                    {second: starts(10, 1, true), third: starts(0, 1, false)},
		"one replica knows of it":        {second: starts(50, 2, true), want: registration.Deletion{Offset: 50, LastEpoch: 2}},
		"the later of two":               {starts(60, 3, true), starts(50, 2, true), registration.Deletion{Offset: 60, LastEpoch: 3}},
		"lost segments":                  {second: starts(50, 2, false)},
		"a follower has adopted a loss":  {second: starts(50, 2, true), third: starts(50, 2, false)},
		"lost segments after a deletion": {starts(50, 2, true), starts(70, 2, false), registration.Deletion{Offset: 50, LastEpoch: 2}},
		"a log without epochs":           {second: &Log{StartOffset: 50, EndOffset: 50, IsStartConfirmed: true}},
	} {
		replicas := []Replica{{Broker: 1, Log: starts(10, 1, true)}, {Broker: 2, Log: c.second}, {Broker: 3, Log: c.third}}
		if got := (Comparison{Replicas: replicas}).MissedDeletion(1); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
