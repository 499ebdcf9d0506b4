package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

//go:embed KeyedLoad.java
var keyedLoadSource []byte

// java runs the keyed traffic with Kafka's Java clients.
func (c *cluster) java(ctx context.Context, s size, out *beside.Figures) error {
	libs := flag.Lookup("kafka-libs").Value.String()
	if libs == "" {
		return errors.New("set KAFKA_LIBS or -kafka-libs")
	}
	source := filepath.Join(c.Dir, "KeyedLoad.java")
	if err := errors.Join(c.warmUp(ctx, s), os.WriteFile(source, keyedLoadSource, 0o644)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "java", "-XX:TieredStopAtLevel=1", "-cp", libs+"/*", source, c.Brokers[0].Addr, "keyed",
		strconv.Itoa(keyedProducers), strconv.Itoa(keyedRecordSize), strconv.Itoa(lightRate), strconv.Itoa(s.seconds))
	cmd.Stderr = os.Stderr
	lines, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var r cost
	_, startErr := fmt.Fscanf(lines, "measuring\n")
	before, beforeErr := c.cpu()
	_, resultErr := fmt.Fscanln(lines, &r.p50, &r.p99)
	after, afterErr := c.cpu()
	if err := errors.Join(cmd.Wait(), startErr, resultErr, beforeErr, afterErr); err != nil {
		return err
	}
	r.cpuPerRecord = (after - before) / time.Duration(lightRate*s.seconds)
	r.report(fmt.Sprintf("Java clients, %d/s", lightRate), out)
	return nil
}
