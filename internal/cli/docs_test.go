package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

var fenced = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")

// readDoc is the command "doc FILE NODES" of the stories: it takes the configuration and the commands out of a page of docs, and makes
// of them N.properties for each node on this machine, and a script that formats node $1. $KAFKAn is where node n serves.
func readDoc(ts *testscript.TestScript, _ bool, args []string) {
	text, err := os.ReadFile(filepath.Join(docs, args[0]))
	ts.Check(err)
	nodes, err := strconv.Atoi(args[1])
	ts.Check(err)
	blocks := map[string][]string{}
	for _, m := range fenced.FindAllStringSubmatch(string(text), -1) {
		blocks[m[1]] = append(blocks[m[1]], m[2])
	}
	addresses := machineAddresses(ts, nodes)
	for id := 1; id <= nodes; id++ {
		ts.Setenv(fmt.Sprint("KAFKA", id), addresses[fmt.Sprintf("kafka-%d:9092", id)])
		ts.Check(os.WriteFile(ts.MkAbs(fmt.Sprintf("%d.properties", id)), []byte(properties(blocks["properties"][0], id, addresses)), 0o644))
	}
	start := slices.IndexFunc(blocks["sh"], func(block string) bool { return strings.Contains(block, "ottla storage format") })
	script, _, _ := strings.Cut(blocks["sh"][start], "ottla server")
	script = strings.ReplaceAll(script, "server.properties", "$1.properties")
	ts.Check(os.WriteFile(ts.MkAbs("format"), []byte(replace(script, addresses)), 0o644))
}

// properties is the configuration of node 1 as that of another one; behind the third they are only brokers.
func properties(text string, id int, addresses map[string]string) string {
	var out []string
	for line := range strings.Lines(text) {
		switch key, _, _ := strings.Cut(line, "="); key {
		case "node.id", "advertised.listeners":
			line = strings.ReplaceAll(strings.ReplaceAll(line, "=1", fmt.Sprint("=", id)), "kafka-1", fmt.Sprint("kafka-", id))
		case "ottla.http.listener":
			line = "ottla.http.listener=127.0.0.1:0\n"
		case "log.dirs":
			line = fmt.Sprintf("log.dirs=%d\n", id)
		case "listeners":
			line = strings.ReplaceAll(line, "://:", fmt.Sprintf("://kafka-%d:", id))
		}
		if id > 3 {
			line = regexp.MustCompile(`,CONTROLLER://[^,\n]*|,controller`).ReplaceAllString(line, "")
		}
		out = append(out, line)
	}
	return replace(strings.Join(out, ""), addresses)
}

func replace(text string, addresses map[string]string) string {
	for from, to := range addresses {
		text = strings.ReplaceAll(text, from, to)
	}
	return text
}

// machineAddresses gives each port of the machines kafka-1, kafka-2 and so on a free one here.
func machineAddresses(ts *testscript.TestScript, nodes int) map[string]string {
	addresses := map[string]string{}
	for id := 1; id <= nodes; id++ {
		for _, port := range []int{9092, 9093} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			ts.Check(err)
			defer l.Close() // together, so that they differ
			addresses[fmt.Sprintf("kafka-%d:%d", id, port)] = l.Addr().String()
		}
	}
	return addresses
}
