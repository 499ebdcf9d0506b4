// Command election runs three controllers and a broker of Ottla beside the same of Apache Kafka 4.4.0, takes the leader of the quorum away again and
// again, and prints how long no topic can be made. bench/README.md says what the numbers mean.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// rounds is how often each thing is done.
type rounds struct{ kills, frozen, freezes int }

func main() {
	r := rounds{}
	flag.IntVar(&r.kills, "kills", 10, "how often the leader is killed")
	flag.IntVar(&r.frozen, "frozen", 5, "how often the leader is frozen until there is another one")
	flag.IntVar(&r.freezes, "freezes", 200, "how often the leader is frozen for less than the fetch timeout")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error { return measure(dir, k, r, out) })
}

func measure(dir string, k *beside.Kind, r rounds, out *beside.Figures) error {
	k.Heap = "256m" // there is next to nothing in it
	q, err := beside.NewQuorum(dir, slices.Repeat([]*beside.Kind{k}, 4), slices.Repeat([]string{beside.FreePort}, 4))
	if err != nil {
		return err
	}
	defer q.Stop()
	if err := q.Start(); err != nil {
		return err
	}
	if err := without(q, syscall.SIGKILL, r.kills, "kill -9 of the leader", out); err != nil {
		return err
	}
	if err := without(q, syscall.SIGSTOP, r.frozen, "kill -STOP of the leader", out); err != nil {
		return err
	}
	if r.freezes == 0 {
		return nil
	}
	out.Turn()
	elections, err := freeze(q, r.freezes)
	out.Add(fmt.Sprintf("elections because of %d short freezes", r.freezes), "", float64(elections))
	return err
}

// without takes the leader away, and measures the time until a topic can be made; then it brings it back.
func without(q *beside.Quorum, how syscall.Signal, times int, name string, out *beside.Figures) error {
	for i := range times {
		out.Turn()
		leader, _, err := q.Whole(time.Minute)
		if err != nil {
			return err
		}
		if how == syscall.SIGKILL {
			leader.End(how)
		} else if err := leader.Freeze(); err != nil {
			return err
		}
		d, err := q.NextTopic(fmt.Sprintf("after-%d-%d", how, i), 2*time.Minute)
		if err != nil {
			return err
		}
		out.Add(name+" until a topic is made", "s", d.Seconds())
		if how == syscall.SIGKILL {
			err = leader.Start()
		} else {
			err = leader.Signal(syscall.SIGCONT)
		}
		if err == nil {
			_, _, err = q.Whole(time.Minute) // so that the next turn does not pay for the start
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// freeze stops the leader for less than the fetch timeout of 2 s, of which up to half a second may be over when it begins, and counts
// the epochs that this costs.
func freeze(q *beside.Quorum, times int) (elections int32, err error) {
	random := rand.New(rand.NewPCG(1, 2))
	_, first, err := q.Whole(time.Minute)
	for range times {
		if err != nil {
			return 0, err
		}
		leader, _ := q.Leader()
		if leader == nil {
			return 0, fmt.Errorf("there is no leader")
		}
		if err := leader.Freeze(); err != nil {
			return 0, err
		}
		time.Sleep(100*time.Millisecond + time.Duration(random.IntN(1100))*time.Millisecond) // the freeze
		err = leader.Signal(syscall.SIGCONT)
		if err == nil {
			_, _, err = q.Whole(time.Minute)
		}
	}
	_, last, err := q.Whole(time.Minute)
	return last - first, err
}
