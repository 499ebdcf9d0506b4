package inspect

import (
	"context"
	"errors"

	"github.com/ottla-io/ottla/internal/controller/balancer"
	"github.com/ottla-io/ottla/internal/replica"
)

// Load describes how full a broker is, and the sizes of its replicas of up to MaxSized partitions.
var Load = defineOnBroker("load", (*Inspector).load)

// MaxSized bounds the partitions of Load.
const MaxSized = 5000

// BrokerLoad is the result of Load. Sizes are bytes.
type BrokerLoad struct {
	Size int64 // of all logs
	// Used and Total describe the fullest volume. Total is 0 if unknown.
	Used, Total int64
	Cordoned    bool    // all directories are
	Sizes       []int64 // parallel to the argument; -1 without a log
	// Relocations are the first MaxSized moves between directories, and MoreRelocations counts the others.
	Relocations     []Relocation
	MoreRelocations int `json:",omitempty"`
}

// Relocation is a replica that is moving to another log directory.
type Relocation struct {
	replica.TopicPartition
	From, To     string
	Size, Copied int64
}

func (i *Inspector) load(_ context.Context, partitions []replica.TopicPartition) (BrokerLoad, error) {
	logs, l := i.n.Logs(), BrokerLoad{Cordoned: true}
	for _, dir := range logs.Usage() {
		l.Size, l.Cordoned = l.Size+dir.Size, l.Cordoned && (dir.Cordoned || dir.Err != nil)
		used := dir.Total - dir.Usable
		if dir.Total > 0 && float64(used)*float64(l.Total) >= float64(l.Used)*float64(dir.Total) {
			l.Used, l.Total = used, dir.Total
		}
	}
	for _, tp := range partitions[:min(len(partitions), MaxSized)] {
		size := int64(-1)
		if log := logs.Log(tp); log != nil {
			size = log.Size()
		}
		l.Sizes = append(l.Sizes, size)
	}
	i.n.Replicas().Each(func(p *replica.Partition) {
		tp := p.Name()
		switch future, log := logs.Future(tp), logs.Log(tp); {
		case future == nil || log == nil:
		case len(l.Relocations) == MaxSized:
			l.MoreRelocations++
		default:
			l.Relocations = append(l.Relocations, Relocation{tp, logs.PathOf(tp, false), logs.PathOf(tp, true), log.Size(), future.Size()})
		}
	})
	return l, nil
}

// Balancer returns the state of continuous balancing on a controller.
var Balancer = define("balancer", func(i *Inspector, _ context.Context, _ struct{}) (balancer.Status, error) {
	if i.n.Balancer() == nil {
		return balancer.Status{}, errors.New("not a controller")
	}
	return i.n.Balancer().Status(), nil
})
