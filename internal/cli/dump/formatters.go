package dump

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Formatter prints some record types of a coordinator's topic for the console consumer.
type Formatter struct {
	types   map[int16]coordinatorType
	printed []int16
}

// Formatters are keyed by their class name below org.apache.kafka.tools.consumer.
var Formatters = map[string]Formatter{
	"OffsetsMessageFormatter":                     {groupTypes, []int16{0, 1}},
	"GroupMetadataMessageFormatter":               {groupTypes, []int16{2}},
	"ShareGroupMessageFormatter":                  {groupTypes, []int16{10, 11, 12, 13, 14, 15}},
	"TransactionLogMessageFormatter":              {transactionTypes, []int16{0}},
	"group.share.ShareGroupStateMessageFormatter": {shareTypes, []int16{0, 1}},
}

var errNoPrefix = errors.New("the record is too short to be a coordinator's")

// Print writes a record as a line of JSON, or nothing if it has another type.
func (f Formatter) Print(w io.Writer, key, value []byte) error {
	if key == nil {
		return nil
	}
	if len(key) < 2 || value != nil && len(value) < 2 {
		return errNoPrefix
	}
	number := int16(binary.BigEndian.Uint16(key))
	if !slices.Contains(f.printed, number) {
		return nil
	}
	keyJSON, err := decodeAsJSON(f.types[number].key(), key[2:], 0)
	if err != nil {
		return err
	}
	valueJSON := "null"
	if value != nil {
		version := int16(binary.BigEndian.Uint16(value))
		data, err := decodeAsJSON(f.types[number].value(), value[2:], version)
		if err != nil {
			return err
		}
		valueJSON = fmt.Sprintf(`{"version":%d,"data":%s}`, version, data)
	}
	_, err = fmt.Fprintf(w, `{"key":{"type":%d,"data":%s},"value":%s}`+"\n", number, keyJSON, valueJSON)
	return err
}

func decodeAsJSON(message protocol.Message, data []byte, version int16) ([]byte, error) {
	if err := message.Decode(wire.NewDecoder(data), version); err != nil {
		return nil, fmt.Errorf("decode a coordinator record: %w", err)
	}
	if transaction, ok := message.(*protocol.TransactionLogValue); ok {
		return transactionJSON(transaction, version)
	}
	return messageJSON(message, version)
}
