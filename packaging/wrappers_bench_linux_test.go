//go:build interop

package main

import (
	"bufio"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const kafkaProperties = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=127.0.0.1:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
log.dirs=data
`

// BenchmarkWrapperStart compares a fixture of one broker and one topic, in a new process, with the
// start of a Kafka node that is formatted already.
func BenchmarkWrapperStart(b *testing.B) {
	dist := buildWrappers(b)
	logSizes(b, dist)
	var kafkaMillis float64
	b.Run("kafka", func(b *testing.B) {
		isolate(b)
		kafkaMillis = reportMillis(b, func() float64 { return timeKafka(b) })
	})
	for _, l := range languages {
		b.Run(l.name, func(b *testing.B) {
			m := l.newProject(b, dist)
			median := reportMillis(b, func() float64 {
				millis, err := strconv.ParseFloat(m.shell(l.timeStart), 64)
				check(b, err)
				return millis
			})
			if kafkaMillis > 0 { // without root, Kafka was skipped
				b.ReportMetric(kafkaMillis/median, "times-faster")
			}
		})
	}
}

func reportMillis(b *testing.B, measure func() float64) (median float64) {
	var all []float64
	for b.Loop() {
		all = append(all, measure())
	}
	median = slices.Sorted(slices.Values(all))[len(all)/2]
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(all[0], "first-ms")
	b.ReportMetric(median, "median-ms")
	return median
}

func timeKafka(b *testing.B) (millis float64) {
	m := newMachine(b)
	m.env = append(m.env, "CLASSPATH="+os.Getenv("KAFKA_LIBS")+"/*")
	m.write("server.properties", kafkaProperties)
	m.shell("java kafka.tools.StorageTool format --standalone -t q1Sh-9_ISia_zwGINzRvyQ -c server.properties")
	server := m.command([]string{"java", "-Dlog4j2.level=INFO", "kafka.Kafka", "server.properties"})
	out, err := server.StdoutPipe()
	check(b, err)
	server.Stderr = server.Stdout
	began := time.Now()
	check(b, server.Start())
	defer func() {
		check(b, server.Process.Kill())
		_ = server.Wait() // reports the signal
	}()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), "Kafka Server started") {
			return time.Since(began).Seconds() * 1000
		}
	}
	b.Fatal("Kafka exited before it had started")
	return 0
}

func logSizes(b *testing.B, dist string) {
	b.Log("\n" + newUser(b, dist).shell(`cd "$DIST"; wc -c ottla-*`))
}
