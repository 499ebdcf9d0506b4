package main

import (
	"embed"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

var libraries = []string{"java", "librdkafka", "sarama", "kafka-go", "kafkajs"}

// Each library has a program that writes records with acks=all and the keys PRODUCER/NUMBER. Its arguments
// are the server, the topic, the number of producers, the size of a value, and for each producer the records
// per second and their total. With a total of 0, a producer first fills its buffer, and has no end.
//
// A program prints a line when it is ready, and starts when it reads one. At the end of its input, it prints
// how many records were acknowledged and how many have failed.
//
//go:embed testdata
var programs embed.FS

func (l *load) command(c *cluster) (*exec.Cmd, error) {
	line, err := program(l.client, filepath.Join(c.Dir, l.topic))
	if err != nil {
		return nil, err
	}
	rate := float64(c.offeredRate) / float64(c.valueBytes*l.producers)
	total := int(rate * c.offeredFor.Seconds())
	line = slices.Concat(c.network.Hosts[0].Prefix(), line, []string{
		c.Brokers[0].Addr, l.topic, fmt.Sprint(l.producers), fmt.Sprint(c.valueBytes), fmt.Sprint(rate), fmt.Sprint(total),
	})
	return exec.Command(line[0], line[1:]...), nil
}

// program puts a library's program into dir, and returns its command line.
func program(library, dir string) ([]string, error) {
	if err := os.CopyFS(dir, programs); err != nil {
		return nil, err
	}
	path := func(name string) string { return filepath.Join(dir, "testdata", name) }
	switch library {
	case "java":
		jars := flag.Lookup("kafka-libs").Value.String() + "/*"
		return []string{"java", "-Xmx2g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars, path("Producers.java")}, nil
	case "librdkafka":
		return []string{"python3", path("producers.py")}, nil
	case "kafkajs":
		return []string{"node", path("producers.cjs")}, nil
	}
	// The Go libraries are in another module, so that Ottla does not depend on them.
	output, err := exec.Command("go", "-C", "test/interop/clients", "build", "-o", path("producers"), "./producers").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("build the producers (run this in the root of the checkout): %w\n%s", err, output)
	}
	return []string{path("producers"), library}, nil
}
