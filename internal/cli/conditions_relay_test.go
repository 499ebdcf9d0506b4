package cli

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// way is what lies between a tool and the nodes. With TLS, only delay and bytesPerSecond apply.
type way struct {
	hasTLS         bool
	delay          time.Duration // of each connection and response
	bytesPerSecond int           // towards one command, over all its connections
	loginDelay     time.Duration
	versions       *kversion.Versions   // the most that the nodes advertise
	loses          func(key int16) bool // the connection closes in place of a response
}

// traffic is what one command has received.
type traffic struct {
	bytes   atomic.Int64
	denials atomic.Int64 // for topics, groups and transactional ids

	mu     sync.Mutex
	freeAt time.Time // when a narrow link has carried the packets so far
}

// relay is one command's way to a world.
type relay struct {
	*world
	way  way
	seen *traffic
}

type packet struct {
	data []byte
	due  time.Time
}

const packetBytes = 16 << 10

func (r relay) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if r.isVirtual && (address == blackHole || (r.gate != nil && address == r.Addrs()[2])) {
		select {
		case <-r.gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	cluster := r.Cluster
	if address == otherCluster {
		cluster, address = r.other, r.other.Addrs()[0]
		r.way.delay = 0
	}
	time.Sleep(r.way.delay)
	node, err := cluster.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tool, near := net.Pipe()
	packets, headers := make(chan packet, 256), new(sync.Map)
	go func() {
		defer node.Close()
		r.forward(near, func(request []byte) bool {
			if !r.way.hasTLS {
				headers.Store(string(request[8:12]), request[4:8]) // the API key and the version, by correlation id
			}
			_, err := node.Write(request)
			return err == nil
		})
	}()
	go func() {
		defer close(packets)
		r.forward(node, func(response []byte) bool {
			if !r.way.hasTLS {
				header, _ := headers.Load(string(response[4:8]))
				response = r.alter(header.([]byte), response)
			}
			for data := range slices.Chunk(response, packetBytes) {
				packets <- packet{data, time.Now().Add(r.way.delay)}
			}
			return response != nil
		})
	}()
	go r.deliver(packets, near)
	return tool, nil
}

// forward passes on whole frames, or with TLS whatever arrives, until the connection ends or pass returns false.
func (r relay) forward(from net.Conn, pass func([]byte) bool) {
	for {
		data := make([]byte, packetBytes)
		var n int
		var err error
		if r.way.hasTLS {
			n, err = from.Read(data)
		} else if _, err = io.ReadFull(from, data[:4]); err == nil {
			n = 4 + int(binary.BigEndian.Uint32(data))
			data = slices.Grow(data[:4], n)[:n]
			_, err = io.ReadFull(from, data[4:])
		}
		if err != nil || !pass(data[:n]) {
			return
		}
	}
}

func (r relay) deliver(packets <-chan packet, to net.Conn) {
	defer to.Close()
	for p := range packets {
		time.Sleep(time.Until(p.due))
		if r.way.bytesPerSecond > 0 {
			r.seen.mu.Lock()
			wait := max(0, time.Until(r.seen.freeAt)) + time.Second*time.Duration(len(p.data))/time.Duration(r.way.bytesPerSecond)
			r.seen.freeAt = time.Now().Add(wait)
			r.seen.mu.Unlock()
			time.Sleep(wait)
		}
		n, _ := to.Write(p.data)
		r.seen.bytes.Add(int64(n))
	}
}

// alter returns the frame that the tool gets for a response, or nil if that is lost.
func (r relay) alter(header, frame []byte) []byte {
	key := int16(binary.BigEndian.Uint16(header))
	resp := kmsg.ResponseForKey(key)
	if r.way.loses != nil && r.way.loses(key) {
		return nil
	}
	if resp == nil {
		return frame
	}
	resp.SetVersion(int16(binary.BigEndian.Uint16(header[2:])))
	body := frame[8:]
	if resp.IsFlexible() && kmsg.Key(key) != kmsg.ApiVersions {
		body = body[1:] // the header's tagged fields
	}
	if resp.ReadFrom(body) != nil {
		return frame
	}
	r.seen.denials.Add(countDenials(reflect.ValueOf(resp).Elem()))
	if kmsg.Key(key) == kmsg.SASLAuthenticate {
		time.Sleep(r.way.loginDelay)
	}
	advertised, ok := resp.(*kmsg.ApiVersionsResponse)
	if !ok || r.way.versions == nil {
		return frame
	}
	advertised.ApiKeys = slices.DeleteFunc(advertised.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !r.way.versions.HasKey(k.ApiKey) })
	for i, k := range advertised.ApiKeys {
		highest, _ := r.way.versions.LookupMaxKeyVersion(k.ApiKey)
		advertised.ApiKeys[i].MaxVersion = min(k.MaxVersion, highest)
	}
	frame = advertised.AppendTo(frame[:8:8])
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func countDenials(v reflect.Value) (count int64) {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		for i := range v.Len() {
			count += countDenials(v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return count
	}
	codes := []int16{kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code, kerr.TransactionalIDAuthorizationFailed.Code}
	for i := range v.NumField() {
		if v.Type().Field(i).Name == "ErrorCode" && slices.Contains(codes, int16(v.Field(i).Int())) {
			count++
		}
		count += countDenials(v.Field(i))
	}
	return count
}
