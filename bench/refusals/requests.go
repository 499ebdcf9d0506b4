package main

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

const (
	produceVersion = 7
	// A load uses this many connections, and each writes a window of requests before it reads their responses.
	connections, window = 4, 20
)

func frameOf(clientID string, req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, 1)
}

// smallProduce returns a framed request with acks=1 and one record of 100 bytes.
func smallProduce(topic, clientID string) []byte {
	const lengthEnd, crcEnd = 12, 21
	r := kmsg.Record{Value: beside.RecordValue(100)}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, NumRecords: 1, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, Records: r.AppendTo(nil)}
	raw := batch.AppendTo(nil)
	batch.Length = int32(len(raw) - lengthEnd)
	batch.CRC = int32(crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return frameOf(clientID, &kmsg.ProduceRequest{Version: produceVersion, Acks: 1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}},
	}})
}

// A check looks at a response without its length and its correlation id.
type check func(body []byte) error

func produceFailsWith(want error) check {
	return func(body []byte) error {
		resp := kmsg.ProduceResponse{Version: produceVersion}
		if err := resp.ReadFrom(body); err != nil {
			return err
		}
		if code := resp.Topics[0].Partitions[0].ErrorCode; !errors.Is(kerr.ErrorForCode(code), want) {
			return fmt.Errorf("a write has the unexpected error code %d", code)
		}
		return nil
	}
}

func commitSucceeds(body []byte) error {
	resp := kmsg.OffsetCommitResponse{Version: 7}
	if err := resp.ReadFrom(body); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func joinSucceeds(body []byte) error {
	resp := kmsg.ConsumerGroupHeartbeatResponse{Version: 1}
	err := resp.ReadFrom(body[1:]) // after the header's tagged fields
	return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// send sends a number of requests, taking the frames in turn. With an interval, request i is not sent before i intervals have passed.
func send(address string, frames [][]byte, requests int, interval time.Duration, verify check) error {
	var all errgroup.Group
	began := time.Now()
	for c := range connections {
		all.Go(func() error {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			defer conn.Close()
			responses := bufio.NewReader(conn)
			for first := c * window; first < requests; first += connections * window {
				time.Sleep(time.Until(began.Add(time.Duration(first) * interval)))
				var out []byte
				for i := first; i < min(first+window, requests); i++ {
					out = append(out, frames[i%len(frames)]...)
				}
				if _, err := conn.Write(out); err != nil {
					return err
				}
				if err := readResponses(responses, min(window, requests-first), verify); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return all.Wait()
}

func readResponses(from io.Reader, n int, verify check) error {
	for range n {
		var header [8]byte // the length and the correlation id
		if _, err := io.ReadFull(from, header[:]); err != nil {
			return err
		}
		body := make([]byte, binary.BigEndian.Uint32(header[:])-4)
		if _, err := io.ReadFull(from, body); err != nil {
			return err
		}
		if err := verify(body); err != nil {
			return err
		}
	}
	return nil
}
