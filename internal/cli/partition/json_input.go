package partition

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage"
)

// The JSON files that some tools read, with the complaints of Kafka's tools.

// jsonObject is an object of a file.
type jsonObject map[string]json.RawMessage

// readJSON reads a file that holds one object.
func readJSON(path string) (jsonObject, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if text, err = config.DecodeText(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if syntax, bad := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); bad {
		return nil, fmt.Errorf("%s:%d: not valid JSON: %w", path, 1+bytes.Count(text[:syntax.Offset], []byte("\n")), syntax)
	}
	return parseObject(text)
}

func parseObject(text json.RawMessage) (jsonObject, error) {
	var o jsonObject
	if err := json.Unmarshal(text, &o); err != nil || o == nil {
		return nil, fmt.Errorf("the file must hold a JSON object, not %.200s", text)
	}
	return o, refuseRepeatedFields(text)
}

// refuseRepeatedFields fails if an object has a field twice: which value was meant would be a guess.
func refuseRepeatedFields(object json.RawMessage) error {
	dec, seen := json.NewDecoder(bytes.NewReader(object)), map[json.Token]bool{}
	_, err := dec.Token() // the brace
	for err == nil && dec.More() {
		var field json.Token
		if field, err = dec.Token(); err != nil {
			break
		}
		if seen[field] {
			return fmt.Errorf("field `%s` is given twice in one object", field)
		}
		seen[field], err = true, dec.Decode(new(json.RawMessage))
	}
	return err
}

// version is the value of the field of that name, 1 without it. Only that one is known.
func (o jsonObject) version() error {
	if o["version"] == nil {
		return nil
	}
	version, err := required(o, "version", integerIn[int32](math.MinInt32, math.MaxInt32))
	if err == nil && version != 1 {
		return fmt.Errorf("version %d of the file format is unknown; use 1", version)
	}
	return err
}

// A parser reads one JSON value. None accepts null, which encoding/json would turn into zero.
type parser[T any] func(json.RawMessage) (T, error)

var (
	parseID     = integerIn[int32](0, math.MaxInt32)  // of a partition or a broker
	parseOffset = integerIn[int64](-1, math.MaxInt64) // -1 is the high watermark
)

// required reads a field that has to be there. Errors name the field.
func required[T any](o jsonObject, field string, parse parser[T]) (value T, err error) {
	text, ok := o[field]
	if !ok {
		return value, fmt.Errorf("field `%s` is missing", field)
	}
	if value, err = parse(text); err != nil {
		return value, fmt.Errorf("field `%s`: %w", field, err)
	}
	return value, nil
}

func integerIn[T int32 | int64](lowest, highest T) parser[T] {
	return func(text json.RawMessage) (T, error) {
		var n *T
		if json.Unmarshal(text, &n) != nil || n == nil || *n < lowest || *n > highest {
			return 0, fmt.Errorf("expected an integer from %d to %d, received %.200s", lowest, highest, text)
		}
		return *n, nil
	}
}

func parseName(text json.RawMessage) (string, error) {
	var s string
	if json.Unmarshal(text, &s) != nil || s == "" {
		return "", fmt.Errorf("expected a non-empty string, received %.200s", text)
	}
	return s, nil
}

func listOf[T any](parse parser[T]) parser[[]T] {
	return func(text json.RawMessage) ([]T, error) {
		var items []json.RawMessage
		if json.Unmarshal(text, &items) != nil || items == nil {
			return nil, fmt.Errorf("expected an array, received %.200s", text)
		}
		list := make([]T, len(items))
		for i, item := range items {
			var err error
			if list[i], err = parse(item); err != nil {
				return nil, fmt.Errorf("element %d: %w", i+1, err)
			}
		}
		return list, nil
	}
}

// objects reads a field that holds a list of objects.
func (o jsonObject) objects(field string) ([]jsonObject, error) {
	return required(o, field, listOf(parseObject))
}

// topicPartition reads the fields topic and partition.
func (o jsonObject) topicPartition() (tp storage.TopicPartition, err error) {
	if tp.Topic, err = required(o, "topic", parseName); err == nil {
		tp.Partition, err = required(o, "partition", parseID)
	}
	return tp, err
}
