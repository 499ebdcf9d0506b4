package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// workers is a process with a thread for each worker. It prints each job's id and start time.
type workers struct {
	cmd    *exec.Cmd
	output bytes.Buffer
}

func startWorkers(client, bootstrap string, cells []*cell) (*workers, error) {
	var line []string
	switch client {
	case "librdkafka":
		line = []string{"python3", "bench/queues/testdata/workers.py"}
	case "java":
		line = []string{"java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", os.Getenv("KAFKA_LIBS") + "/*", "bench/queues/testdata/Workers.java"}
	default:
		return nil, fmt.Errorf("-clients: %q is neither librdkafka nor java", client)
	}
	line = append(line, bootstrap, strconv.FormatInt(jobTime.Milliseconds(), 10))
	for _, c := range cells {
		for range c.workers {
			line = append(line, c.name)
		}
	}
	w := &workers{cmd: exec.Command(line[0], line[1:]...)}
	w.cmd.Stdout, w.cmd.Stderr = &w.output, os.Stderr
	return w, w.cmd.Start()
}

// stop kills the workers, and returns when each job was first started.
func (w *workers) stop() map[string]time.Time {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait() // it reports the kill
	started := map[string]time.Time{}
	for line := range strings.Lines(w.output.String()) {
		id, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		ms, err := strconv.ParseInt(text, 10, 64)
		if _, isKnown := started[id]; err == nil && !isKnown {
			started[id] = time.UnixMilli(ms)
		}
	}
	return started
}
