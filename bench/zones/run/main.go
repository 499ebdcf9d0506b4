// Command run runs a command on host 1 of a network with delay, rate and loss. The variables HOST1,
// HOST2 and so on hold a prefix that runs a command on that host, whose address is 10.77.0.N:
//
//	go run ./bench/zones/run -rtt 20ms sh -c '$HOST2 ottla server b.properties & ottla topics ...'
//
// When the command exits, all processes that it has started are killed.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/zones"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

func main() {
	var link zones.Link
	hosts := flag.Int("hosts", 4, "number of hosts")
	flag.DurationVar(&link.RoundTrip, "rtt", 0, "round trip between any two hosts")
	megabits := flag.Float64("mbit", 0, "Mbit/s in each direction between each pair of hosts; 0 is unlimited")
	flag.Float64Var(&link.Loss, "loss", 0, "share of packets that is lost, from 0 to 1")
	fsync := flag.Duration("fsync", 0, "duration of every fsync, which then flushes nothing; 0 is the real fsync")
	if flag.Parse(); flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: run [flags] COMMAND [ARGUMENT...]")
		flag.PrintDefaults()
		os.Exit(2)
	}
	link.Rate = int64(*megabits * 1e6 / 8)
	lab.Enter()
	if err := run(flag.Args(), *hosts, link, *fsync); err != nil {
		fmt.Fprintln(os.Stderr, "run:", err)
		os.Exit(1)
	}
}

func run(command []string, hosts int, link zones.Link, fsync time.Duration) error {
	network, err := zones.New(hosts)
	if err != nil {
		return err
	}
	defer network.Close()
	if err := network.Set(link); err != nil {
		return err
	}
	command = append(network.Hosts[0].Prefix(), command...)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Environ(), os.Stdin, os.Stdout, os.Stderr
	for i, h := range network.Hosts {
		cmd.Env = append(cmd.Env, fmt.Sprintf("HOST%d=%s", i+1, strings.Join(h.Prefix(), " ")))
	}
	if fsync <= 0 {
		return cmd.Run()
	}
	var disk zones.Disk
	disk.SetFsync(fsync)
	return disk.Do(cmd.Run)
}
