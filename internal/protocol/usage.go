package protocol

import (
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// KeyUsage is an API of Ottla's own, with which a broker tells the active controller how full its
// log directories are. Brokers use it only while ottla.balancer.enable is on. It is not in APIs, and
// ApiVersions does not advertise it.
const KeyUsage int16 = 20310

var usageAPI = API{Key: KeyUsage, Name: "OttlaUsage", On: OnController, ClusterAction: true}

// UsageRequest describes a broker's online log directories. A later release may add tagged fields,
// which Decode skips.
type UsageRequest struct {
	BrokerID    int32
	BrokerEpoch int64
	// MetadataOffset is that of the latest image on which the broker had acted before it measured.
	MetadataOffset int64
	Dirs           []DirUsage
	// MinISRExcludesAdding travels as minISRTag.
	MinISRExcludesAdding bool
}

// DirUsage is a log directory. Total and Usable are bytes of its volume, and not positive if unknown.
type DirUsage struct {
	ID            uuid.UUID
	Total, Usable int64
	Logs          []LogUsage
}

// LogUsage is the size of a local log in bytes.
type LogUsage struct {
	PartitionID
	Future bool // the target of a move between directories
	Size   int64
}

// logUsageBytes is the encoded size of a LogUsage. The logs travel as one byte string, because the
// limit on a request's elements must not limit the logs of a broker.
const logUsageBytes = 29

// APIKey returns KeyUsage.
func (*UsageRequest) APIKey() int16 { return KeyUsage }

// SetDefaults empties the request.
func (m *UsageRequest) SetDefaults() { *m = UsageRequest{} }

// Encode appends the request to b.
func (m *UsageRequest) Encode(b []byte, version int16) ([]byte, error) {
	e := wire.NewEncoder(b)
	e.Int32(m.BrokerID)
	e.Int64(m.BrokerEpoch)
	e.Int64(m.MetadataOffset)
	encodeList(&e, m.Dirs, func(d DirUsage) {
		e.UUID(d.ID)
		e.Int64(d.Total)
		e.Int64(d.Usable)
		e.Uvarint(len(d.Logs)*logUsageBytes + 1) // the length of compact bytes
		for _, l := range d.Logs {
			e.UUID(l.TopicID)
			e.Int32(l.Partition)
			e.Bool(l.Future)
			e.Int64(l.Size)
		}
	})
	var tags []wire.Tag
	if m.MinISRExcludesAdding {
		tags = []wire.Tag{{Number: minISRTag}}
	}
	t := e.BeginTags()
	e.EndTags(&t, tags)
	return e.Result("UsageRequest", version)
}

// Decode reads the request. The result shares no memory with the input.
func (m *UsageRequest) Decode(d *wire.Decoder, version int16) error {
	const minDirBytes = 33
	*m = UsageRequest{BrokerID: d.Int32(), BrokerEpoch: d.Int64(), MetadataOffset: d.Int64()}
	m.Dirs = decodeList(d, minDirBytes, func() DirUsage {
		dir := DirUsage{ID: d.UUID(), Total: d.Int64(), Usable: d.Int64()}
		logs := wire.NewDecoder(d.Bytes(true))
		if logs.Remaining()%logUsageBytes != 0 {
			d.Fail("the list of logs ends within an entry")
		}
		dir.Logs = make([]LogUsage, logs.Remaining()/logUsageBytes)
		for i := range dir.Logs {
			dir.Logs[i] = LogUsage{PartitionID{logs.UUID(), logs.Int32()}, logs.Bool(), logs.Int64()}
		}
		return dir
	})
	m.MinISRExcludesAdding = hasMinISRTag(d.KeepTags())
	if d.Failed() {
		return wire.DecodeError("UsageRequest", version, d.Err())
	}
	return nil
}

// UsageResponse acknowledges a UsageRequest.
//
// Errors: CLUSTER_AUTHORIZATION_FAILED, NOT_CONTROLLER, STALE_BROKER_EPOCH, and INVALID_CONFIG if
// ottla.balancer.enable is off on the controller.
type UsageResponse struct{ ErrorCode int16 }

// APIKey returns KeyUsage.
func (*UsageResponse) APIKey() int16 { return KeyUsage }

// SetDefaults empties the response.
func (m *UsageResponse) SetDefaults() { *m = UsageResponse{} }

// Encode appends the response to b.
func (m *UsageResponse) Encode(b []byte, version int16) ([]byte, error) {
	e := wire.NewEncoder(b)
	e.Int16(m.ErrorCode)
	e.NoTags()
	return e.Result("UsageResponse", version)
}

// Decode reads the response.
func (m *UsageResponse) Decode(d *wire.Decoder, version int16) error {
	m.ErrorCode = d.Int16()
	d.SkipTags()
	if d.Failed() {
		return wire.DecodeError("UsageResponse", version, d.Err())
	}
	return nil
}
