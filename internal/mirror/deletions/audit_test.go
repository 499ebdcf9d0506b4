package deletions

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const producerID = 7

// build makes a batch of each word, which is OFFSET:CONTENT. The content is "commit", "abort", or records with commas
// between them: "k=v", the tombstone "k", or nothing for a hole. A "*" before it marks a transactional batch.
// "@EPOCH" at its end makes it one of a second producer.
func build(t *testing.T, log string, from int64) (batches []byte, end int64) {
	for word := range strings.FieldsSeq(log) {
		number, content, _ := strings.Cut(word, ":")
		offset, _ := strconv.ParseInt(number, 10, 64)
		b := record.NewBuilder(offset, record.None)
		content, isTransactional := strings.CutPrefix(content, "*")
		if isTransactional {
			b.SetProducer(producerID, 0, 0)
			b.SetTransactional()
		}
		content, epoch, isSecond := strings.Cut(content, "@")
		if isSecond {
			b.SetProducer(producerID+1, int16(epoch[0]-'0'), 0)
		}
		for i, text := range strings.Split(content, ",") {
			switch key, value, hasValue := strings.Cut(text, "="); {
			case text == "commit" || text == "abort":
				b.AppendEndTxn(0, producerID, 0, record.EndTxn{Commit: text == "commit"})
			case hasValue:
				b.AppendAt(offset+int64(i), 0, []byte(key), []byte(value))
			case key != "":
				b.AppendAt(offset+int64(i), 0, []byte(key), nil)
			}
		}
		built, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		if end = record.Batch(built).NextOffset(); offset >= from {
			batches = append(batches, built...)
		}
	}
	return batches, end
}

// describe returns a word for each record, as build takes it.
func describe(batches []byte) string {
	var words []string
	for b := range eachBatch(batches) {
		var r record.Record
		for it := b.Iter(new(record.Decompressor)); it.Next(&r); {
			content := strings.TrimSuffix(string(r.Key)+"="+string(r.Value), "=")
			if b.IsControl() {
				marker, _, _ := r.EndTxn()
				content = map[bool]string{true: "commit", false: "abort"}[marker.Commit]
			}
			words = append(words, fmt.Sprint(r.Offset, ":", content))
		}
	}
	return strings.Join(words, " ")
}

func TestRestoration(t *testing.T) {
	for name, test := range map[string]struct {
		local, source string
		later         string // the source's log when it is copied, if that has changed since the audit
		isOpen        bool   // the local log ends within a transaction that began at offset 1
		sourceStart   int64
		lacksTopicID  bool
		want          string // what the mirror appends
		err           error
	}{
		"a superseded value":              {local: "0:a=1", source: "2:a=2", want: "2:a=2"},
		"a missed tombstone":              {local: "0:a=1 1:b=1", source: "1:b=1 3:c=1", want: "2:a 3:c=1"},
		"a tombstone that was copied":     {local: "0:a=1 1:a", source: "3:c=1", want: "3:c=1"},
		"a key below the source's start":  {local: "0:a=1", source: "2:c=1", sourceStart: 1, want: "2:c=1"},
		"a hole within a batch":           {local: "0:a=1", source: "1:b=1,,c=1", want: "1:b=1 2:a 3:c=1"},
		"a tombstone that expires later":  {local: "0:a=1", source: "2:a 3:c=1", later: "3:c=1", want: "2:a 3:c=1"},
		"a tombstone that is still there": {local: "0:a=1", source: "2:a 3:c=1", want: "2:a 3:c=1"},
		"an aborted value at the source":  {local: "0:a=1", source: "2:*a=2 3:abort", want: "1:a 2:a=2 3:abort"},
		"an aborted local value":          {local: "0:*a=1 1:abort", source: "3:c=1", want: "3:c=1"},
		"a missed abort marker":           {local: "0:a=1 1:*b=1", isOpen: true, source: "0:a=1 3:c=1", want: "2:abort 3:c=1"},
		"a marker that expires later":     {local: "0:a=1 1:*b=1", isOpen: true, source: "0:a=1 1:*b=1 2:commit 4:c=1", later: "4:c=1", want: "2:commit 4:c=1"},
		"a deletion after a commit":       {local: "0:a=1 1:*b=1", isOpen: true, source: "0:a=1 2:commit 4:c=1", want: "2:commit 3:b 4:c=1"},
		"an abort that needs no gap":      {local: "0:a=1 1:*b=1", isOpen: true, source: "3:abort 4:c=1", want: "2:a 3:abort 4:c=1"},
		"a later transaction's commit":    {local: "0:a=1 1:*b=1", isOpen: true, source: "0:a=1 3:commit", want: "2:abort 3:commit"},
		"a gap that an epoch explains":    {local: "0:*a=1@0 1:*b=1", isOpen: true, source: "3:*b=2 4:*a=2@1 5:commit", want: "2:abort 3:b=2 4:a=2 5:commit"},
		"a later gap for a later epoch":   {local: "0:*a=1@0 1:*b=1", isOpen: true, source: "3:*b=2 5:*a=2@1", want: "2:abort 3:b=2 4:abort 5:a=2"},
		"the first gap for a later epoch": {local: "0:*a=1@0", source: "2:c=1 4:*a=2@1", want: "1:abort 2:c=1 4:a=2"},
		"one gap for two transactions":    {local: "0:*a=1@0 1:*b=1", isOpen: true, source: "3:*b=2 4:*a=2@0 5:commit", err: errTooFewGaps},
		"more lost keys than gaps":        {local: "0:a=1 1:b=1", source: "3:c=1", err: errTooFewGaps},
		"no topic id and no common key":   {local: "0:a=1", source: "2:c=1", lacksTopicID: true, err: errUnproven},
		"no topic id but a common key":    {local: "0:a=1 1:b=1", source: "1:b=1 3:c=1", lacksTopicID: true, want: "2:a 3:c=1"},
	} {
		t.Run(name, func(t *testing.T) {
			local, end := build(t, test.local, 0)
			source, _ := build(t, test.source, 0)
			var open []replica.Producer
			if test.isOpen {
				open = []replica.Producer{{ID: producerID, TxnStart: 1}}
			}
			if strings.Contains(test.local, "@") {
				open = append(open, replica.Producer{ID: producerID + 1})
			}
			a := NewAudit(end)
			_, localErr := a.ReadLocal(local)
			a.EndLocal(open)
			_, sourceErr := a.ReadSource(source)
			restoration, err := a.Plan(test.sourceStart, !test.lacksTopicID, 0)
			if err = errors.Join(localErr, sourceErr, err); !errors.Is(err, test.err) {
				t.Fatalf("got %v, want %v", err, test.err)
			} else if err != nil {
				return
			}
			fetched, _ := build(t, cmp.Or(test.later, test.source), end)
			if merged, err := restoration.Into(fetched); err != nil || describe(merged) != test.want {
				t.Errorf("the mirror appends %q, %v, want %q", describe(merged), err, test.want)
			}
		})
	}
}
