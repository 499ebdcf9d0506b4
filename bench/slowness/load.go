package main

import (
	"bufio"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// The two programs take the same arguments. They print "started", write records with the keys PRODUCER/NUMBER
// until their input ends, and print how many were acknowledged and how many failed.
var (
	//go:embed testdata/producers.py
	pythonProducers []byte
	//go:embed testdata/Producers.java
	javaProducers []byte
)

// load is some producers of one library that write to one partition.
type load struct {
	client    string
	producers int
	topic     string

	bytesPerSecond                float64
	shrinks, acknowledged, failed int
	stored, duplicates, reordered int
}

func (l *load) report(b bottleneck, out *beside.Figures) {
	name := fmt.Sprintf("%s, %d %s: ", b, l.producers, l.client)
	out.Add(name+"rate", "% of the bottleneck", 0, 100*l.bytesPerSecond/float64(rates[b]))
	out.Add(name+"ISR shrinks", "", 0, float64(l.shrinks))
	out.Add(name+"duplicates", "records", 0, float64(l.duplicates))
	out.Add(name+"out of order", "records", 0, float64(l.reordered))
	out.Add(name+"failed", "records", 0, float64(l.failed))
	out.Add(name+"missing", "records", 0, float64(max(l.acknowledged-l.stored, 0)))
}

// run measures the rate at the slowest replica.
func (l *load) run(c *cluster, slowest *beside.Node) error {
	cmd, err := l.command(c)
	if err != nil {
		return err
	}
	log, err := os.Create(c.logFile(l.topic))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stderr = log
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return err
	}
	lines := bufio.NewReader(output)
	if _, err = lines.ReadString('\n'); err == nil {
		l.watch(c, slowest)
		_ = input.Close() // ends the program
		_, err = fmt.Fscan(lines, &l.acknowledged, &l.failed)
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return fmt.Errorf("%s (run with -logs to see its output): %w", l.topic, err)
	}
	return l.checkLog(c.nodes[0])
}

// command limits the offered rate to twice the bottleneck's, after a first burst that fills the clients' buffers.
// A leader without its follower would otherwise take all of the machine.
func (l *load) command(c *cluster) (*exec.Cmd, error) {
	file, source := filepath.Join(c.dir, l.topic+".py"), pythonProducers
	line := []string{"python3", file}
	if l.client == "java" {
		file, source = filepath.Join(c.dir, l.topic+".java"), javaProducers
		line = []string{"java", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", flag.Lookup("kafka-libs").Value.String() + "/*", file}
	}
	line = slices.Concat(c.network.Hosts[0].Prefix(), line,
		[]string{c.nodes[0].Addr, l.topic, strconv.Itoa(l.producers), fmt.Sprint(2 * rates[c.bottleneck])})
	return exec.Command(line[0], line[1:]...), os.WriteFile(file, source, 0o644)
}

func (l *load) watch(c *cluster, slowest *beside.Node) {
	began, size := time.Now(), 0
	for ; time.Since(began) < *duration; time.Sleep(time.Second) {
		if now := c.isrSize(l.topic); now > 0 {
			if now < size {
				l.shrinks++
			}
			size = now
		}
	}
	var bytes int64
	for _, file := range l.segments(slowest) {
		if info, err := os.Stat(file); err == nil {
			bytes += info.Size()
		}
	}
	l.bytesPerSecond = float64(bytes) / time.Since(began).Seconds()
}

func (l *load) segments(n *beside.Node) []string {
	files, _ := filepath.Glob(filepath.Join(n.Data, l.topic+"-0", "*.log")) // the pattern is valid
	return files
}

// checkLog counts the records in the leader's files.
func (l *load) checkLog(leader *beside.Node) error {
	seen, last := map[string]bool{}, map[string]int{}
	for _, file := range l.segments(leader) {
		err := eachKey(file, func(key string) {
			producer, text, _ := strings.Cut(key, "/")
			number, _ := strconv.Atoi(text)
			switch {
			case seen[key]:
				l.duplicates++
			case number < last[producer]:
				l.reordered++
			}
			seen[key], last[producer] = true, max(last[producer], number)
		})
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
	}
	l.stored = len(seen)
	return nil
}

func eachKey(segment string, visit func(key string)) error {
	f, err := os.Open(segment)
	if err != nil {
		return err
	}
	defer f.Close()
	batches := bufio.NewScanner(f)
	batches.Buffer(make([]byte, 4<<20), 4<<20)
	batches.Split(func(data []byte, _ bool) (int, []byte, error) {
		batch, _, err := record.Next(data)
		if errors.Is(err, record.ErrShort) {
			return 0, nil, nil
		}
		return len(batch), batch, err
	})
	for batches.Scan() {
		var r record.Record
		records := record.Batch(batches.Bytes()).Iter(nil)
		for records.Next(&r) {
			visit(string(r.Key))
		}
		if err := records.Err(); err != nil {
			return err
		}
	}
	return batches.Err()
}
