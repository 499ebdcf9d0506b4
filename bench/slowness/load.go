package main

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// load is some producers that write to one partition.
type load struct {
	producers int
	topic     string
	slowest   *beside.Node // the replica at which the rate is measured

	process *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader

	bytesPerSecond                float64
	firstShrink, longestWrite     time.Duration
	shrinks, acknowledged, failed int
	stored, duplicates, reordered int
}

func (l *load) report(s scenario, out *beside.Figures) {
	name := fmt.Sprintf("%s, %d producers: ", s.name, l.producers)
	if s.offeredFor == 0 {
		out.Add(name+"rate", "% of the bottleneck", 100*l.bytesPerSecond/float64(s.rate))
	}
	if s.hasBystander {
		out.Add(name+"another producer's longest write", "s", l.longestWrite.Seconds())
	}
	out.Add(name+"ISR shrinks", "", float64(l.shrinks))
	if l.shrinks > 0 {
		out.Add(name+"first shrink", "s", l.firstShrink.Seconds())
	}
	out.Add(name+"acknowledged", "records", float64(l.acknowledged))
	out.Add(name+"duplicates", "records", float64(l.duplicates))
	out.Add(name+"out of order", "records", float64(l.reordered))
	out.Add(name+"failed", "records", float64(l.failed))
	out.Add(name+"missing", "records", float64(max(l.acknowledged-l.stored, 0)))
}

// producersScript writes records with the keys PRODUCER/NUMBER. Its arguments are the server, the topic, the number of
// producers, the size of a value, and for each producer the records per second and their total. With a total
// of 0, a producer first fills its buffer, and has no end.
//
// It prints a line when it is ready, and starts when it reads one. At the end of its input, it prints
// how many records were acknowledged and how many have failed.
//
//go:embed testdata/producers.py
var producersScript string

func (l *load) command(c *cluster) *exec.Cmd {
	rate := float64(c.offeredRate) / float64(c.valueBytes*l.producers)
	total := int(rate * c.offeredFor.Seconds())
	line := slices.Concat(c.network.Hosts[0].Prefix(), []string{
		"python3", "-c", producersScript,
		c.Brokers[0].Addr, l.topic, fmt.Sprint(l.producers), fmt.Sprint(c.valueBytes), fmt.Sprint(rate), fmt.Sprint(total),
	})
	return exec.Command(line[0], line[1:]...)
}

// start returns once the producers are ready.
func (l *load) start(c *cluster) error {
	cmd := l.command(c)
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
	l.process = cmd
	l.input = input
	l.output = bufio.NewReader(output)
	_, err = l.output.ReadString('\n')
	return err
}

func (l *load) stop() {
	if l.process != nil {
		_ = l.process.Process.Kill() // it may have exited
		_ = l.process.Wait()
	}
}

func (l *load) run(c *cluster) error {
	_, err := fmt.Fprintln(l.input)
	if err == nil {
		l.watch(c)
		_ = l.input.Close() // ends the program
		_, err = fmt.Fscan(l.output, &l.acknowledged, &l.failed)
	}
	if err != nil {
		return fmt.Errorf("%s (run with -logs to see its output): %w", l.topic, err)
	}
	return l.checkLog(c.Brokers[0])
}

func (l *load) runBystander(c *cluster) error {
	client, err := c.Client(kgo.SeedBrokers(c.Brokers[0].Addr), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer client.Close()
	for began := time.Now(); time.Since(began) < *duration; time.Sleep(100 * time.Millisecond) {
		sent := time.Now()
		if err := client.ProduceSync(context.Background(), &kgo.Record{Topic: l.topic}).FirstErr(); err != nil {
			return err
		}
		l.longestWrite = max(l.longestWrite, time.Since(sent))
	}
	return nil
}

func (l *load) watch(c *cluster) {
	began, size := time.Now(), 0
	for ; time.Since(began) < *duration; time.Sleep(time.Second) {
		if now := c.isrSize(l.topic); now > 0 {
			if now < size {
				l.shrinks++
				l.firstShrink = cmp.Or(l.firstShrink, time.Since(began))
			}
			size = now
		}
	}
	var bytes int64
	for _, file := range l.segments(l.slowest) {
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
			if key == "" { // the bystander's
				return
			}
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
