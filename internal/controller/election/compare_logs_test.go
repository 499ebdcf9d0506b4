package election

import "testing"

func TestComparison(t *testing.T) {
	ends := func(epoch int32, end int64) *Log {
		if epoch < 0 {
			return &Log{EndOffset: end}
		}
		return &Log{Epochs: []Epoch{{epoch, 0}}, EndOffset: end}
	}
	emptied := func(epoch int32, end int64) *Log {
		return &Log{Epochs: []Epoch{{epoch, end}}, StartOffset: end, EndOffset: end, HighWatermark: end}
	}
	inEpoch5 := func(highWatermark int64) *Log {
		return &Log{Epochs: []Epoch{{4, 0}, {5, 100}}, EndOffset: 103, HighWatermark: highWatermark}
	}
	online := func(id int32, l *Log) Replica { return Replica{Broker: id, Online: true, Log: l} }
	all := func(a, b, c *Log) []Replica { return []Replica{online(1, a), online(2, b), online(3, c)} }
	down := func(id int32) Replica { return Replica{Broker: id} }
	committed := &Log{Epochs: []Epoch{{4, 0}}, EndOffset: 110, HighWatermark: 110}
	replaced := &Log{Replaced: true}
	for name, c := range map[string]struct {
		replicas          []Replica // broker 3 led last
		unclean, timedOut bool
		outcome           Outcome
		leader            int32
	}{
		"the longest log":                  {replicas: all(ends(1, 5), ends(1, 9), ends(1, 7)), outcome: BestOfAll, leader: 2},
		"the epoch comes before the end":   {replicas: all(ends(2, 5), ends(1, 9), ends(-1, 0)), outcome: BestOfAll, leader: 1},
		"a tie goes to the last leader":    {replicas: all(ends(-1, 0), ends(-1, 0), ends(-1, 0)), outcome: BestOfAll, leader: 3},
		"retention has emptied a log":      {replicas: all(emptied(1, 9), ends(1, 5), ends(1, 5)), outcome: BestOfAll, leader: 1},
		"a report is missing":              {replicas: all(nil, ends(1, 9), ends(1, 9)), outcome: Wait, leader: -1},
		"the only replica":                 {replicas: []Replica{online(3, nil)}, leader: -1},
		"a broker that never reports":      {replicas: []Replica{{Broker: 1, NeverReports: true}, online(3, nil)}, leader: -1},
		"the last leader's report is lost": {replicas: all(ends(1, 9), nil, nil), timedOut: true, leader: -1},
		"an uncommitted epoch against committed records": {
			replicas: all(inEpoch5(100), committed, ends(4, 90)),
			outcome:  BestOfAll, leader: 2,
		},
		"a committed epoch after an unclean election": {
			replicas: all(inEpoch5(103), committed, ends(4, 90)),
			outcome:  BestOfAll, leader: 1,
		},
		"the last leader has kept a record of an earlier epoch": {
			replicas: all(ends(2, 5), ends(1, 7), ends(1, 7)), outcome: BestOfAll, leader: 3,
		},
		"the last leader's log is emptied": {replicas: all(ends(0, 600), ends(0, 5), emptied(1, 110)), outcome: BestOfAll, leader: 3},
		"the last leader has an old disk back": {
			replicas: all(ends(2, 5), ends(2, 4), &Log{Epochs: []Epoch{{1, 0}}, EndOffset: 7, Replaced: true}), outcome: BestOfAll, leader: 1,
		},
		"the last leader is missing": {
			replicas: []Replica{online(1, ends(1, 9)), down(3)}, timedOut: true, outcome: Wait, leader: -1,
		},
		"a better log is known but offline": {
			replicas: []Replica{{Broker: 1, Log: ends(1, 9)}, online(3, ends(1, 5))}, timedOut: true, outcome: Wait, leader: -1,
		},
		"an empty partition": {
			replicas: []Replica{down(1), online(3, ends(0, 0))}, timedOut: true, outcome: BestOfSome, leader: 3,
		},
		"an empty replacement that has restarted": {
			replicas: []Replica{down(1), online(3, ends(-1, 0))}, timedOut: true, outcome: Wait, leader: -1,
		},
		"an old copy with uncommitted records, against a committed epoch": {
			replicas: all(inEpoch5(103), ends(4, 90), ends(4, 110)), outcome: BestOfAll, leader: 1,
		},
		"an empty replacement": {replicas: []Replica{down(1), online(3, replaced)}, timedOut: true, outcome: Wait, leader: -1},
		"an unclean election ignores who is offline": {
			replicas: []Replica{down(1), online(2, ends(0, 1)), online(3, replaced)}, unclean: true, outcome: BestOfSome, leader: 2,
		},
		"an unclean election waits for who is online": {
			replicas: all(nil, ends(0, 1), ends(0, 1)), unclean: true, outcome: Wait, leader: -1,
		},
	} {
		outcome, leader := Comparison{Replicas: c.replicas, LastLeader: 3, Unclean: c.unclean, TimedOut: c.timedOut}.Decide()
		if outcome != c.outcome || leader != c.leader {
			t.Errorf("%s: outcome %d with leader %d, want %d with %d", name, outcome, leader, c.outcome, c.leader)
		}
	}
}
