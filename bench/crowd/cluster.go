package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// run is one load on one kind of node. The measured node is the only real broker, and leads a quorum of three.
type run struct {
	beside.Cluster
	load   load
	out    *beside.Figures
	crowds int // so far

	node                   *beside.Node
	controllerAddr, secure string
	admin                  *kgo.Client
	bystander              *bystander
	watched                []string // topics whose leader epochs show a fencing
	stubs                  sync.WaitGroup
	stopStubs              context.CancelFunc

	tls *tls.Config // of the clients that log in
}

var brokerSettings = []string{
	"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=4",
	"socket.listen.backlog.size=4096",
	"log.cleaner.dedupe.buffer.size=16777216", // Kafka takes it from its heap
	"group.initial.rebalance.delay.ms=500",
	"group.consumer.heartbeat.interval.ms=500", "group.consumer.min.heartbeat.interval.ms=500",
}

func (r *run) isKafka() bool { return r.Kind.Name == "Kafka" }

// launch starts the cluster and the bystander. The two other voters are of the kind voters.
func (r *run) launch(ctx context.Context, voters *beside.Kind) error {
	addrs, err := real.FreeAddrs(3)
	if err != nil {
		return err
	}
	r.controllerAddr, r.secure = addrs[1], addrs[2]
	r.Kind.Heap = fmt.Sprint(*memoryMiB*3/4, "m")
	measured := beside.Member{
		ID: 1, Broker: addrs[0], Controller: r.controllerAddr,
		Under:    []string{"env", fmt.Sprint("GOMEMLIMIT=", *memoryMiB, "MiB")},
		Settings: append(slices.Clone(brokerSettings), fmt.Sprint("max.incremental.fetch.session.cache.slots=", *slots)),
	}
	if *profiles != "" {
		measured.HTTP = beside.FreePort
		measured.Log = filepath.Join(*profiles, r.Kind.Name+"-"+r.load.name+".log")
	}
	if r.load.name == "login" {
		secure, err := r.secureListener(measured)
		if err != nil {
			return err
		}
		measured.Settings = append(measured.Settings, secure...)
	}
	// The other voters leave the first election to node 1. They still start one if it stops answering them.
	patient := []string{"controller.quorum.election.timeout.ms=120000"}
	if err := r.Launch(ctx, measured,
		beside.Member{ID: 102, Controller: beside.FreePort, Kind: voters, Settings: patient},
		beside.Member{ID: 103, Controller: beside.FreePort, Kind: voters, Settings: patient}); err != nil {
		return err
	}
	r.node = r.Brokers[0]
	if r.admin, err = r.Client(); err != nil {
		return err
	}
	if _, err := r.createTopics(ctx, []string{bystanderTopic}, 1, r.node.ID); err != nil {
		return err
	}
	r.watched = []string{bystanderTopic}
	r.bystander, err = startBystander(r.node.Addr, r.controllerAddr)
	return err
}

func (r *run) stop() {
	if r.bystander != nil {
		r.bystander.stop()
	}
	if r.admin != nil {
		r.admin.Close()
	}
	r.Stop()
	if r.stopStubs != nil {
		r.stopStubs()
	}
	r.stubs.Wait()
}

// epochs rise with each election, and with each fencing of a broker.
type epochs struct{ quorum, partitions int32 }

func (r *run) epochs(ctx context.Context) (e epochs, err error) {
	// A node that a crowd has overwhelmed needs a while, and may no longer lead.
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := beside.Retry(ctx, 100*time.Millisecond, func() (err error) {
		_, e.quorum, err = beside.QuorumLeader(ctx, r.admin.SeedBrokers()[0])
		return err
	}); err != nil {
		return e, fmt.Errorf("%w: %s", err, r.State())
	}
	md, err := beside.Metadata(ctx, r.admin.SeedBrokers()[0], r.watched...)
	if err != nil {
		return e, err
	}
	for _, t := range md.Topics {
		e.partitions += t.Partitions[0].LeaderEpoch
	}
	return e, nil
}

// createTopics creates topics whose partitions all have the same replicas. It returns the id of the last.
func (r *run) createTopics(ctx context.Context, names []string, partitions int, replicas ...int32) (id uuid.UUID, err error) {
	const partitionsPerRequest = 2000
	assignment := make([]kmsg.CreateTopicsRequestTopicReplicaAssignment, partitions)
	for p := range assignment {
		assignment[p] = kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas}
	}
	node := r.admin.SeedBrokers()[0]
	for chunk := range slices.Chunk(names, max(partitionsPerRequest/partitions, 1)) {
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000}
		for _, name := range chunk {
			req.Topics = append(req.Topics,
				kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: assignment})
		}
		resp, err := req.RequestWith(ctx, node)
		if err != nil {
			return id, err
		}
		for _, t := range resp.Topics {
			if err := errorOf("CreateTopics", t.ErrorCode); err != nil {
				return id, err
			}
		}
	}
	err = beside.Until(ctx, "the topics", 20*time.Millisecond, func() bool {
		conn, err := beside.Dial(r.node.Addr)
		if err != nil {
			return false
		}
		defer conn.Close()
		id, err = askTopic(conn, names[len(names)-1])
		return err == nil
	})
	return id, err
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("%s-%05d", prefix, i))
	}
	return names
}

// stubBrokers only register and heartbeat. Their partitions are metadata without logs, for which Kafka
// would need an open file each.
var stubBrokers = []int32{11, 12, 13}

// createOnStubs starts the stub brokers, and creates topics with a replica on each.
func (r *run) createOnStubs(ctx context.Context, names []string, partitions int) error {
	ctx, r.stopStubs = context.WithCancel(ctx)
	for _, id := range stubBrokers {
		if err := r.startStub(ctx, id); err != nil {
			return fmt.Errorf("start stub broker %d: %w", id, err)
		}
	}
	r.watched = append(r.watched, names[0])
	_, err := r.createTopics(ctx, names, partitions, stubBrokers...)
	return err
}

func (r *run) startStub(ctx context.Context, id int32) error {
	conn, err := beside.Dial(r.controllerAddr)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	unused, err := real.FreeAddrs(1)
	if err != nil {
		return err
	}
	port := netip.MustParseAddrPort(unused[0]).Port()
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId = id, beside.ClusterID
	req.IncarnationId, req.Rack = uuid.UUID{0: 1, 15: byte(id)}, nil
	req.LogDirs = []uuid.UUID{{0: 2, 15: byte(id)}}
	req.Listeners = []protocol.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: port}}
	for _, f := range metadata.Features {
		req.Features = append(req.Features,
			protocol.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	registered, err := beside.Ask[*protocol.BrokerRegistrationResponse](conn, 4, req, patience)
	if err != nil {
		return err
	}
	heartbeat := func() error {
		req := protocol.NewBrokerHeartbeatRequest()
		req.BrokerId, req.BrokerEpoch = id, registered.BrokerEpoch
		req.CurrentMetadataOffset = 1 << 40
		_, err := beside.Ask[*protocol.BrokerHeartbeatResponse](conn, 1, req, patience)
		return err
	}
	if err := errors.Join(errorOf("BrokerRegistration", registered.ErrorCode), heartbeat()); err != nil {
		return err
	}
	r.stubs.Go(func() {
		for pause(ctx, 2*time.Second) {
			if heartbeat() != nil {
				return // which shows as a fencing
			}
		}
	})
	return nil
}

// pause sleeps, and returns false if ctx has ended first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
