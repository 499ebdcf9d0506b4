package otlp

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ottla-io/ottla/internal/telemetry"
)

var errMalformed = errors.New("the payload is not OTLP MetricsData of a usable size")

// Field numbers of OTLP. MetricsData and ExportMetricsServiceRequest have the same encoding.
const (
	resourceMetricsField, resourceField, attributesField protowire.Number = 1, 1, 1
	keyField, valueField, stringValueField               protowire.Number = 1, 2, 1
)

func appendField(b []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
}

// asService adds the two attributes by which receivers tell senders apart. Prometheus makes the labels job and instance of
// them, and without them puts all clients into one series.
func asService(client telemetry.Labels) telemetry.Labels {
	all := telemetry.Labels{
		"service.name":        cmp.Or(client["client_id"], client["client_software_name"], "unknown_service"),
		"service.instance.id": client["client_instance_id"],
	}
	maps.Copy(all, client)
	return all
}

// withLabels adds the client's labels to the resource of each ResourceMetrics. Protobuf merges a
// message field that occurs twice.
func withLabels(payload []byte, client telemetry.Labels) (out []byte, err error) {
	var resource []byte
	for _, key := range slices.Sorted(maps.Keys(client)) {
		value := appendField(nil, stringValueField, bytes.ToValidUTF8([]byte(client[key]), []byte("?")))
		resource = appendField(resource, attributesField, appendField(appendField(nil, keyField, []byte(key)), valueField, value))
	}
	for len(payload) > 0 {
		field, kind, n := protowire.ConsumeTag(payload)
		if n < 0 || field != resourceMetricsField || kind != protowire.BytesType {
			return nil, errMalformed
		}
		metrics, size := protowire.ConsumeBytes(payload[n:])
		if size < 0 || len(out) > maxQueuedBytes/4 {
			return nil, errMalformed
		}
		if metrics, err = resourceMetrics.withoutForgeries(metrics, client); err != nil {
			return nil, err
		}
		out = appendField(out, resourceMetricsField, appendField(metrics, resourceField, resource))
		payload = payload[n+size:]
	}
	return out, nil
}

// layout says which fields of a message lead to attributes.
type layout struct {
	attributes protowire.Number
	isResource bool
	children   map[protowire.Number]layout
}

func dataPoints(attributes protowire.Number) layout {
	return layout{children: map[protowire.Number]layout{1: {attributes: attributes}}}
}

var (
	// metric has a gauge, a sum, a histogram, an exponential histogram or a summary.
	metric          = layout{children: map[protowire.Number]layout{5: dataPoints(7), 7: dataPoints(7), 9: dataPoints(9), 10: dataPoints(1), 11: dataPoints(7)}}
	scopeMetrics    = layout{children: map[protowire.Number]layout{1: {attributes: 3}, 2: metric}}
	resourceMetrics = layout{children: map[protowire.Number]layout{resourceField: {attributes: attributesField, isResource: true}, 2: scopeMetrics}}
)

// withoutForgeries copies a message without the attributes that could pass for the broker's: its
// labels in the resource, and principal anywhere.
func (l layout) withoutForgeries(message []byte, client telemetry.Labels) (out []byte, _ error) {
	err := eachField(message, func(f field) (err error) {
		forged := false
		if child, ok := l.children[f.number]; ok && f.isBytes {
			value, err := child.withoutForgeries(f.bytes, client)
			out = appendField(out, f.number, value)
			return err
		} else if f.number == l.attributes {
			err = eachField(f.bytes, func(part field) error {
				_, ours := client[string(part.bytes)]
				forged = forged || part.number == keyField && ours && (l.isResource || string(part.bytes) == "principal")
				return nil
			})
		}
		if !forged {
			out = append(out, f.encoded...)
		}
		return err
	})
	return out, err
}

// field is one field of a protobuf message.
type field struct {
	number         protowire.Number
	isBytes        bool
	encoded, bytes []byte
	varint         uint64
}

func eachField(message []byte, visit func(field) error) error {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return errMalformed
		}
		_, _, tagSize := protowire.ConsumeTag(message)
		f := field{number: number, isBytes: kind == protowire.BytesType, encoded: message[:size]}
		if f.isBytes {
			f.bytes, _ = protowire.ConsumeBytes(message[tagSize:])
		} else if kind == protowire.VarintType {
			f.varint, _ = protowire.ConsumeVarint(message[tagSize:])
		}
		if err := visit(f); err != nil {
			return err
		}
		message = message[size:]
	}
	return nil
}

// partialSuccess reads an ExportMetricsServiceResponse. Anything else counts as a full success.
func partialSuccess(response []byte) (rejected int64, message string) {
	const partialSuccessField, rejectedField = 1, 1
	_ = eachField(response, func(f field) error {
		if f.number != partialSuccessField {
			return nil
		}
		message = messageOf(f.bytes)
		return eachField(f.bytes, func(f field) error {
			if f.number == rejectedField {
				rejected = max(int64(f.varint), 0)
			}
			return nil
		})
	})
	return rejected, message
}

// maxMessageBytes bounds what the log gets of a receiver's words.
const maxMessageBytes = 300

// messageOf returns the text of a Status or an ExportMetricsPartialSuccess, which both have it in field 2.
func messageOf(status []byte) (message string) {
	const messageField = 2
	_ = eachField(status, func(f field) error {
		if f.number == messageField {
			message = string(f.bytes[:min(len(f.bytes), maxMessageBytes)])
		}
		return nil
	})
	return message
}
