package balance

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

// `ottla rebalance` stores its journal as a client metrics subscription that matches no client. That is the one
// resource of Kafka's admin APIs that has a free name and holds free text which can be read back.
const (
	JournalName = "ottla-rebalance"
	// JournalStateKey holds "v1.<owner>.<revision>.<deflated JSON in base64>".
	JournalStateKey = "metrics"
)

// Remainder is the part of a plan that comes after the running batch. A journal has it as "later".
type Remainder struct {
	Moves int   `json:"moves"`
	Bytes int64 `json:"bytes"`
}

// EncodeJournal returns the last field of a journal's state. The journal has only strings and numbers.
func EncodeJournal[J any](journal *J) string {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid
	_ = json.NewEncoder(w).Encode(journal)                     // into memory
	_ = w.Close()
	return base64.RawURLEncoding.EncodeToString(packed.Bytes())
}

// DecodeJournal reads the fields that J has from a journal's state. An empty state gives the zero value.
func DecodeJournal[J any](state string) (journal J, _ error) {
	if state == "" {
		return journal, nil
	}
	fields := strings.Split(state, ".")
	if len(fields) != 4 || fields[0] != "v1" {
		return journal, errors.New("its format is unknown")
	}
	packed := base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(fields[3]))
	err := json.NewDecoder(io.LimitReader(flate.NewReader(packed), 16<<20)).Decode(&journal)
	return journal, err
}
