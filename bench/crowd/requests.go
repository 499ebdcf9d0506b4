package main

import (
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

func askVersions(conn *beside.Conn) error {
	req := &protocol.ApiVersionsRequest{ClientSoftwareName: "crowd", ClientSoftwareVersion: "1"}
	resp, err := beside.Ask[*protocol.ApiVersionsResponse](conn, 3, req, patience)
	if err != nil {
		return err
	}
	return errorOf("ApiVersions", resp.ErrorCode)
}

// askTopic returns the id of a topic that has a leader.
func askTopic(conn *beside.Conn, name string) (id uuid.UUID, err error) {
	req := &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &name}}}
	resp, err := beside.Ask[*protocol.MetadataResponse](conn, 12, req, patience)
	if err != nil {
		return id, err
	}
	topic := resp.Topics[0]
	if err := errorOf("Metadata", topic.ErrorCode); err != nil {
		return id, err
	}
	return topic.TopicId, errorOf("Metadata", topic.Partitions[0].ErrorCode)
}

// recordBatch returns a batch of uncompressed records of 200 bytes.
func recordBatch(records int) []byte {
	const lengthEnd, crcEnd = 12, 21
	now, value := time.Now().UnixMilli(), beside.RecordValue(200)
	batch := kmsg.RecordBatch{
		Magic: 2, NumRecords: int32(records), LastOffsetDelta: int32(records - 1), FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i := range int32(records) {
		r := kmsg.Record{OffsetDelta: i, Value: value}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	raw := batch.AppendTo(nil)
	batch.Length = int32(len(raw) - lengthEnd)
	batch.CRC = int32(crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}

// produce appends a batch to each of a topic's first partitions.
func produce(conn *beside.Conn, topic string, partitions int, batch []byte) error {
	data := protocol.ProduceRequestTopicProduceData{Name: topic}
	for p := range int32(partitions) {
		data.PartitionData = append(data.PartitionData, protocol.ProduceRequestPartitionProduceData{Index: p, Records: batch})
	}
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 30_000, TopicData: []protocol.ProduceRequestTopicProduceData{data}}
	resp, err := beside.Ask[*protocol.ProduceResponse](conn, 9, req, patience)
	if err != nil {
		return err
	}
	for _, p := range resp.Responses[0].PartitionResponses {
		if err := errorOf("Produce", p.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}
