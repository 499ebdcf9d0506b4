package console

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// labForm reads the fields of a lab action. A missing field has its zero value, and check reports
// the mistakes.
type labForm struct {
	values url.Values
	read   []string
	err    error // the first mistake
}

func newLabForm(values url.Values) *labForm { return &labForm{values: values} }

func (f *labForm) fail(key, problem string) {
	f.err = cmp.Or(f.err, fmt.Errorf("the field %.40s %s", key, problem))
}

func (f *labForm) has(key string) bool { return f.values.Has(key) }

func (f *labForm) require(key string) {
	if !f.has(key) {
		f.fail(key, "is missing")
	}
}

func (f *labForm) text(key string) string {
	if !slices.Contains(f.read, key) {
		f.read = append(f.read, key)
	}
	if len(f.values[key]) > 1 {
		f.fail(key, "is given twice")
	}
	return f.values.Get(key)
}

func (f *labForm) number(key string) int32 {
	n, err := strconv.ParseUint(f.text(key), 10, 31)
	if err != nil && f.has(key) {
		f.fail(key, fmt.Sprint("must be a number from 0 to ", math.MaxInt32))
	}
	return int32(n)
}

func (f *labForm) flag(key string) bool {
	value, err := strconv.ParseBool(f.text(key))
	if err != nil && f.has(key) {
		f.fail(key, "must be true or false")
	}
	return value
}

// check also refuses the fields that nobody has read, so that a mistyped one cannot widen a fault.
func (f *labForm) check() error {
	for _, key := range slices.Sorted(maps.Keys(f.values)) {
		if !slices.Contains(f.read, key) {
			f.fail(key, "does not apply; this call takes "+strings.Join(f.read, ", "))
		}
	}
	return f.err
}
