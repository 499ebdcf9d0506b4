package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
)

// ProducerPerformance reports its rate once a second. Its own JVM warms up for about 20 s on two cores.
const (
	coldReports    = 20
	countedReports = 5
)

// flushLoad is a run of Kafka's ProducerPerformance, with records of 1,000 bytes and the Java
// producer's defaults: acks=all, batches of 16 KiB, and five requests in flight.
type flushLoad struct {
	partitions int
	isFlushed  bool
}

func (l flushLoad) String() string {
	if l.isFlushed {
		return fmt.Sprintf("partitions: %d, flush.messages=1", l.partitions)
	}
	return fmt.Sprintf("partitions: %d, unflushed", l.partitions)
}

// measureFlush reports the median rate of each load, after one run that warms the node up.
func (s *server) measureFlush(rounds int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	if _, err := s.startAfresh(); err != nil {
		return err
	}
	if _, err := (flushLoad{partitions: 100}).run(ctx, s, "warm-up"); err != nil {
		return err
	}
	for round := range rounds {
		for i, l := range []flushLoad{{1, false}, {1, true}, {100, false}, {100, true}} {
			s.out.Turn()
			rate, err := l.run(ctx, s, fmt.Sprintf("flush-%d-%d", round, i))
			if err != nil {
				return fmt.Errorf("%s: %w", l, err)
			}
			s.out.Add(l.String(), "MB/s", rate)
		}
	}
	return nil
}

// run returns the MB/s of the load on a new topic, which it then deletes.
func (l flushLoad) run(ctx context.Context, s *server, topic string) (float64, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Addr))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	settings := map[string]string{}
	if l.isFlushed {
		settings["flush.messages"] = "1"
	}
	if err := (beside.Topic{Name: topic, Partitions: l.partitions, Replicas: 1, Settings: settings}).Create(ctx, client); err != nil {
		return 0, err
	}
	defer syscall.Sync() // the next load must not share the disk with this one's writeback
	rate, err := producerPerformance(ctx, s.Addr, topic)
	if err != nil {
		return 0, err
	}
	deletion := kmsg.NewPtrDeleteTopicsRequest()
	deletion.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
	_, err = deletion.RequestWith(ctx, client)
	return rate, err
}

var recordsPerSecond = regexp.MustCompile(`([\d.]+) records/sec`)

// producerPerformance runs Kafka's tool until it has made enough reports, and returns their median in MB/s.
func producerPerformance(ctx context.Context, addr, topic string) (float64, error) {
	const recordBytes = 1000
	cmd := exec.CommandContext(ctx, "java", "-Xmx512m", "-Duser.language=en", "-cp", flag.Lookup("kafka-libs").Value.String()+"/*",
		"org.apache.kafka.tools.ProducerPerformance", "--bootstrap-server", addr, "--topic", topic, "--throughput", "-1",
		"--num-records", "100000000", "--record-size", strconv.Itoa(recordBytes), "--reporting-interval", "1000")
	reports, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the kill
	}()
	var rates []float64
	for lines := bufio.NewScanner(reports); lines.Scan(); {
		match := recordsPerSecond.FindStringSubmatch(lines.Text())
		if match == nil {
			continue
		}
		records, err := strconv.ParseFloat(match[1], 64)
		if err != nil {
			return 0, err
		}
		rates = append(rates, records*recordBytes/1e6)
		if len(rates) == coldReports+countedReports {
			return beside.Median(rates[coldReports:]), nil
		}
	}
	return 0, errors.New("ProducerPerformance has ended early; check that KAFKA_LIBS has Kafka's jars")
}
