package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"github.com/ottla-io/ottla/bench/beside"
)

const crowdSize = 200

// visit is what a client of a crowd does on its connection. Each client has another number.
type visit func(conn net.Conn, number int) error

// crowd returns an attempt in which 200 clients connect, and begin each visit together. It fails if one of them does.
func (c *cluster) crowd(port int, visits ...visit) attempt {
	return func(ctx context.Context) error {
		conns := make([]net.Conn, crowdSize)
		ctx, hangUp := context.WithCancel(ctx)
		defer hangUp()
		err := together(func(i int) error {
			conn, err := c.dial(ctx, "tcp", c.addr(leader, port))
			if err == nil {
				conns[i] = conn
				context.AfterFunc(ctx, func() { _ = conn.Close() })
			}
			return err
		})
		for _, v := range visits {
			if err == nil {
				err = together(func(i int) error { return v(conns[i], i) })
			}
		}
		return err
	}
}

func together(client func(number int) error) error {
	errs := make([]error, crowdSize)
	var running sync.WaitGroup
	for i := range errs {
		running.Go(func() { errs[i] = client(i) })
	}
	running.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > 0 {
		return fmt.Errorf("%d of %d clients failed: %w", len(errs), crowdSize, errs[0])
	}
	return nil
}

func framed(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

func allTopics(_ context.Context, c *cluster) (attempt, error) {
	const leastPartitionBytes = 26
	request := framed(&kmsg.MetadataRequest{Version: 12})
	greet := func(conn net.Conn, _ int) error {
		_ = conn.(*net.TCPConn).SetReadBuffer(64 << 10) // as Java's consumer does
		_, err := (&beside.Conn{Conn: conn}).Skip(framed(&kmsg.ApiVersionsRequest{}), setUpWithin)
		return err
	}
	return c.crowd(clientPort, greet, func(conn net.Conn, _ int) error {
		size, err := (&beside.Conn{Conn: conn}).Skip(request, setUpWithin)
		if err == nil && size < archiveTopics*partitionsPerArchiveTopic*leastPartitionBytes {
			return fmt.Errorf("a Metadata response of %d bytes lacks partitions", size)
		}
		return err
	}), nil
}

func logins(_ context.Context, c *cluster) (attempt, error) {
	logIn, err := newLogin()
	return c.crowd(securePort, logIn), err
}

func newLogin() (visit, error) {
	// The clients offer one curve, so that Ottla and Kafka do the same work.
	config := &tls.Config{
		ServerName: "localhost", RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
	}
	authority, errFile := os.ReadFile(authorityFile)
	config.RootCAs.AppendCertsFromPEM(authority)
	credentials, err := scram.SHA256.NewClient(user, password, "") // derives the keys once for all clients
	return func(conn net.Conn, _ int) error {
		return (&beside.Conn{Conn: tls.Client(conn, config)}).LogIn(credentials, setUpWithin)
	}, errors.Join(errFile, err)
}

// loadVariable makes the program run one of the loads. That is a process of its own, or the operations'
// clients would wait behind its goroutines.
const loadVariable = "OTTLA_GRID_LOAD"

// loads are the crowds of the troubles. Their clients come back at once after a visit.
var loads = map[string]func() (visit, error){
	"logins": newLogin,
	"busy":   fetching(func(int) *kmsg.FetchRequest { return fetchRequest("busy", busyPartitions, 0) }),
	"replay": fetching(func(number int) *kmsg.FetchRequest { return fetchRequest("replay", 1, int64(number)) }),
}

// fetching returns a load whose clients each repeat one request. That costs them far less than the broker.
func fetching(requestOf func(number int) *kmsg.FetchRequest) func() (visit, error) {
	return func() (visit, error) {
		return func(conn net.Conn, number int) error {
			request := framed(requestOf(number))
			for {
				if _, err := (&beside.Conn{Conn: conn}).Skip(request, setUpWithin); err != nil {
					return err
				}
				served.Add(1)
			}
		}, nil
	}
}

// served counts a load's logins or fetches, in the load's process.
var served atomic.Int64

// startFetching tries one of a load's requests first, because its clients do not read the errors in their responses.
func (c *cluster) startFetching(ctx context.Context, name string, clients int, sample *kmsg.FetchRequest) error {
	conn, err := c.connection(leader)
	if err != nil {
		return err
	}
	if _, err := fetch(ctx, conn, sample); err != nil {
		return err
	}
	return c.startLoad(name, clients, clientPort)
}

// startLoad runs a load against the leader until the trouble ends. It waits for the load's first
// success, because a build that refused the load would be measured while it is idle.
func (c *cluster) startLoad(name string, clients, port int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := c.command(c.untilTroubleEnds.ctx, self, c.addr(leader, port), strconv.Itoa(clients))
	cmd.Env = append(os.Environ(), loadVariable+"="+name)
	cmd.Stderr = os.Stderr
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	c.untilTroubleEnds.atEnd(func() { _ = cmd.Wait() })
	defer time.AfterFunc(*patience, func() { _ = cmd.Process.Kill() }).Stop()
	counts := bufio.NewScanner(output)
	if !counts.Scan() {
		return fmt.Errorf("the leader has served no client of the load %s within %s", name, *patience)
	}
	c.untilTroubleEnds.running.Go(func() {
		for counts.Scan() {
			if count, err := strconv.ParseInt(counts.Text(), 10, 64); err == nil {
				c.served.Store(count)
			}
		}
	})
	return nil
}

// runLoad is the main function of that process. From the first success on, it keeps printing their count. It never returns.
func runLoad(name string) {
	v, errLoad := loads[name]()
	clients, err := strconv.Atoi(os.Args[2])
	if err := errors.Join(errLoad, err); err != nil {
		log.Fatal(err)
	}
	for i := range clients {
		go func() {
			for {
				conn, err := net.Dial("tcp", os.Args[1])
				if err == nil {
					err = errors.Join(v(conn, i), conn.Close())
				}
				if err != nil {
					time.Sleep(100 * time.Millisecond)
					continue
				}
				served.Add(1)
			}
		}()
	}
	for range time.Tick(20 * time.Millisecond) {
		if count := served.Load(); count > 0 {
			fmt.Println(count)
		}
	}
}
