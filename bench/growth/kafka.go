package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// kafkaShare is the most of Kafka's CPU time that a row of -kafka may take.
const kafkaShare = 0.5

// besideKafka has the rows of -kafka, at the larger size of their dimensions. The topics need two brokers, because Kafka keeps
// a file open for each.
var besideKafka = []dimension{
	{"partitions", 3000, func(r *run) {
		r.launch(2, cleanerSettings...)
		create := func() {
			r.createTopic(wide, r.n, rollEachWrite)
			r.awaitOffsets(wide, r.n, latest, 0) // Kafka creates the logs in any order
		}
		r.n /= 2 // Kafka takes over a minute for each move of 3,000
		create()
		r.write(r.first(), 0, r.n, wide)
		r.warm("a throttled move of 1,500 partitions, and back", 1, func() {}, r.moveThrottled)
		r.deleteWide()
		r.n *= 2
		r.warm("delete a compacted topic of 3,000 partitions", 0, func() { // 7,500 logs have been deleted so far
			create()
			r.dirtyAll()
			r.compactAll()
		}, r.deleteWide)
	}},
	{"topics", 20_000, func(r *run) {
		r.launch(2)
		r.createTopics(r.admin, names("t", r.n))
		r.awaitFiles(r.dir+"/*/t-*", r.n)
		changes := 0
		r.warm("a broker setting that the logs of 20,000 topics take", 4, func() { changes++ }, func() { r.changeLogDefault(changes) })
	}},
}

// warm measures the nodes' CPU time for work, after some runs that do not count. It leaves out what the idle nodes take in the
// same time, which is more for Kafka.
func (r *run) warm(name string, warmUps int, prepare, work func()) {
	r.current = name
	var seconds float64
	for range warmUps + 1 {
		prepare()
		idleLoad := r.idleLoad()
		before, began := r.nodesCPU(), time.Now()
		work()
		for r.load(200*time.Millisecond) > 1.5*idleLoad+0.1 {
			must(r.ctx.Err())
		}
		seconds = (r.nodesCPU() - before).Seconds() - idleLoad*time.Since(began).Seconds()
	}
	r.results = append(r.results, result{rule{name: name}, cost{cpuSeconds: seconds}})
}

// idleLoad waits until the nodes' load is below half a core and no longer falls, and returns it.
func (r *run) idleLoad() float64 {
	for last := r.load(300 * time.Millisecond); ; {
		must(r.ctx.Err())
		now := r.load(300 * time.Millisecond)
		if last < 0.5 && now >= 0.8*last {
			return min(now, last)
		}
		last = now
	}
}

// compareWithKafka runs one system after the other, because Kafka's idle brokers would take a share of the cores.
func (b *bench) compareWithKafka(selected []dimension) error {
	if *kafkaLibs == "" {
		return errors.New("set KAFKA_LIBS or -kafka-libs: export KAFKA_LIBS=$(test/interop/libs.sh)")
	}
	if len(selected) == 0 {
		return errors.New("-run selects no row; -kafka has the dimensions partitions and topics")
	}
	var problems []error
	fmt.Printf("%-56s %8s %8s %6s\n", "CPU time, s", "Ottla", "Kafka", "Ratio")
	for _, d := range selected {
		ours, errOurs := b.runAt(b.ottla, d, d.size)
		theirs, errTheirs := b.runAt(beside.Kafka(b.dir, *kafkaLibs), d, d.size)
		problems = append(problems, errOurs, errTheirs)
		for i := range min(len(ours), len(theirs)) {
			own, other := ours[i].cost[cpuSeconds], theirs[i].cost[cpuSeconds]
			fmt.Printf("%-56s %8.2f %8.2f %6.2f\n", ours[i].name, own, other, own/other)
			if own > kafkaShare*other {
				problems = append(problems, fmt.Errorf("%s takes more than half of Kafka's CPU time", ours[i].name))
			}
		}
	}
	return errors.Join(problems...)
}
