package perf

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// recordSource generates the key and the value of each record.
type recordSource struct {
	rand       *rand.Rand
	key, value func(i int64) []byte
	largest    int // value
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

func newRecordSource(out io.Writer, s *settings) (*recordSource, error) {
	r := &recordSource{rand: rand.New(rand.NewPCG(uint64(s.flag("random-seed")), 0))}
	switch kind, keys := command.Text(s.cmd, "key-distribution"), s.flag("record-key-range"); {
	case kind == "none" && keys == 0:
		r.key = func(int64) []byte { return nil }
	case kind == "range" && keys > 0:
		r.key = func(i int64) []byte { return decimal(i % keys) }
	case kind == "random" && keys > 0:
		r.key = func(int64) []byte { return decimal(r.rand.Int64N(keys)) }
	default:
		return nil, command.Usage("--key-distribution must be none, range or random; the last two need --record-key-range")
	}
	if err := command.ArgparseOneOf(s.cmd, "record-size", "payload-file", "payload-monotonic"); err != nil {
		return nil, err
	}
	switch {
	case s.flag("record-size") > 1<<30:
		return nil, command.Usage("--record-size must be at most 1 GiB")
	case command.Given(s.cmd, "record-size"):
		r.useRandomValues(int(s.flag("record-size")))
	case command.Given(s.cmd, "payload-monotonic"):
		r.value = decimal
	case command.Given(s.cmd, "payload-file"):
		return r, r.useFile(out, command.Text(s.cmd, "payload-file"), command.Text(s.cmd, "payload-delimiter"))
	default:
		return nil, command.Usage("choose one of --record-size, --payload-file and --payload-monotonic")
	}
	return r, nil
}

func (r *recordSource) record(i int64) *kgo.Record {
	return &kgo.Record{Key: r.key(i), Value: r.value(i)}
}

// useRandomValues cuts values out of a pool of random letters that is larger than any usual batch.
func (r *recordSource) useRandomValues(size int) {
	const offsets = 8 * mebibyte
	pool := make([]byte, offsets+size)
	for i := range pool {
		pool[i] = 'A' + byte(r.rand.IntN(26))
	}
	r.largest, r.value = size, func(i int64) []byte { return pool[i*int64(size)%offsets:][:size] }
}

func (r *recordSource) useFile(out io.Writer, path, delimiter string) error {
	pattern, err := regexp.Compile(delimiter)
	if err != nil {
		return fmt.Errorf("--payload-delimiter: %w", err)
	}
	absolute, _ := filepath.Abs(path)
	fmt.Fprintln(out, "Reading payloads from:", absolute)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	values := pattern.Split(string(text), -1)
	for len(values) > 0 && values[len(values)-1] == "" {
		values = values[:len(values)-1]
	}
	if len(values) == 0 {
		return fmt.Errorf("%s holds no payload", path)
	}
	fmt.Fprintln(out, "Number of records read:", len(values))
	for _, value := range values {
		r.largest = max(r.largest, len(value))
	}
	r.value = func(int64) []byte { return []byte(values[r.rand.IntN(len(values))]) }
	return nil
}
