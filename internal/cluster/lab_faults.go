package cluster

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/cluster/inject"
	"github.com/ottla-io/ottla/internal/observe/console"
)

// maxLabFaults bounds the request faults that have not been removed.
const maxLabFaults = 10_000

// labFault is a request fault of the lab.
type labFault struct {
	id    int
	fault console.RequestFault
	rule  *inject.Rule
}

func (f labFault) status() console.LabFault {
	return console.LabFault{ID: f.id, Hits: f.rule.Hits(), RequestFault: f.fault}
}

// Inject implements console.Lab.
func (l *lab) Inject(f console.RequestFault) (id int, _ error) {
	rule, err := inject.Fault(f).Rule()
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.faults) >= maxLabFaults {
		return 0, fmt.Errorf("the lab has %d faults already; remove some", maxLabFaults)
	}
	l.lastFaultID++
	l.faults = append(l.faults, labFault{l.lastFaultID, f, rule})
	l.rules.Add(rule)
	return l.lastFaultID, nil
}

// Faults implements console.Lab.
func (l *lab) Faults() (all []console.LabFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.faults {
		all = append(all, f.status())
	}
	return all
}

// Remove implements console.Lab.
func (l *lab) Remove(id int) (_ console.LabFault, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.faults, func(f labFault) bool { return f.id == id })
	if i < 0 {
		return console.LabFault{}, false
	}
	f := l.faults[i]
	l.faults = slices.Delete(l.faults, i, i+1)
	l.rules.Remove(f.rule)
	return f.status(), true
}
