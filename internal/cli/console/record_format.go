package console

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/java"
)

// recordFormat prints records as Kafka's DefaultMessageFormatter does.
type recordFormat struct {
	timestamp, partition, offset, delivery, epoch, headers, key, value bool
	keySeparator, lineSeparator, headersSeparator, nullLiteral         string
	keyText, valueText, headerText                                     java.Deserializer
}

var formatterProperties = []string{
	"print.timestamp", "print.key", "print.offset", "print.delivery", "print.epoch", "print.partition", "print.headers", "print.value",
	"key.separator", "line.separator", "headers.separator", "null.literal", "key.deserializer", "value.deserializer", "headers.deserializer",
}

// newRecordFormat reads the formatter's properties.
func newRecordFormat(props map[string]string) (*recordFormat, error) {
	f := &recordFormat{value: true, keySeparator: "\t", lineSeparator: "\n", headersSeparator: ",", nullLiteral: "null"}
	for key, field := range map[string]*bool{"print.timestamp": &f.timestamp, "print.key": &f.key, "print.offset": &f.offset,
		"print.delivery": &f.delivery, "print.epoch": &f.epoch, "print.partition": &f.partition,
		"print.headers": &f.headers, "print.value": &f.value} {
		if v, ok := props[key]; ok {
			*field = strings.EqualFold(strings.TrimSpace(v), "true")
		}
	}
	for key, field := range map[string]*string{"key.separator": &f.keySeparator, "line.separator": &f.lineSeparator,
		"headers.separator": &f.headersSeparator, "null.literal": &f.nullLiteral} {
		if v, ok := props[key]; ok {
			*field = v
		}
	}
	for key, field := range map[string]*java.Deserializer{"key.deserializer": &f.keyText, "value.deserializer": &f.valueText,
		"headers.deserializer": &f.headerText} {
		if class, ok := props[key]; ok {
			d := java.Deserializers[strings.TrimPrefix(class, "org.apache.kafka.common.serialization.")]
			if d == nil {
				return nil, fmt.Errorf("deserializer %s is unknown; use a class of org.apache.kafka.common.serialization", class)
			}
			*field = d
		}
	}
	return f, nil
}

// write prints one record.
func (f *recordFormat) write(w io.Writer, r *kgo.Record) error {
	var b strings.Builder
	// Each column is followed by a separator: of columns if another one comes, else of lines.
	columns := []struct {
		on    bool
		print func() error
	}{
		{f.timestamp, func() error { b.WriteString(timestampText(r)); return nil }},
		{f.partition, func() error { fmt.Fprintf(&b, "Partition:%d", r.Partition); return nil }},
		{f.offset, func() error { fmt.Fprintf(&b, "Offset:%d", r.Offset); return nil }},
		{f.delivery, func() error { b.WriteString(deliveryText(r)); return nil }},
		{f.epoch, func() error { b.WriteString("Epoch:NOT_PRESENT"); return nil }},
		{f.headers, func() error { return f.writeHeaders(&b, r) }},
		{f.key, func() error { return f.field(&b, f.keyText, r.Key) }},
		{f.value, func() error { return f.field(&b, f.valueText, r.Value) }},
	}
	last := -1
	for i, c := range columns {
		if c.on {
			last = i
		}
	}
	for i, c := range columns {
		if !c.on {
			continue
		}
		if err := c.print(); err != nil {
			return err
		}
		if i == last {
			b.WriteString(f.lineSeparator)
		} else {
			b.WriteString(f.keySeparator)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (f *recordFormat) writeHeaders(b *strings.Builder, r *kgo.Record) error {
	if len(r.Headers) == 0 {
		b.WriteString("NO_HEADERS")
	}
	for i, h := range r.Headers {
		if i > 0 {
			b.WriteString(f.headersSeparator)
		}
		b.WriteString(h.Key + ":")
		if err := f.field(b, f.headerText, h.Value); err != nil {
			return err
		}
	}
	return nil
}

// field writes bytes as they are, or as a deserializer sees them. As in Kafka null becomes the null literal first.
func (f *recordFormat) field(b *strings.Builder, d java.Deserializer, value []byte) error {
	if value == nil {
		value = []byte(f.nullLiteral)
	}
	if d == nil {
		b.Write(value)
		return nil
	}
	text, err := d(value)
	b.WriteString(text)
	return err
}

func timestampText(r *kgo.Record) string {
	switch r.Attrs.TimestampType() {
	case 0:
		return "CreateTime:" + strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	case 1:
		return "LogAppendTime:" + strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	}
	return "NO_TIMESTAMP"
}

// deliveryText has a count only for the records of a share group.
func deliveryText(r *kgo.Record) string {
	if count := r.DeliveryCount(); count > 0 {
		return fmt.Sprint("Delivery:", count)
	}
	return "Delivery:NOT_PRESENT"
}
