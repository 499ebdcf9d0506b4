package requesttest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
)

// dumper prints all that is reachable from a value, one line for each number or string, with its path.
type dumper struct {
	skipped     []string // names of fields
	skipsTimers bool     // and all other monotonic times
	ancestors   []uintptr
	lines       []string
}

// dump returns sorted lines. It prints nothing for a zero value, so an empty map equals a missing one.
func (d dumper) dump(v any) []string {
	d.walk("", reflect.ValueOf(v))
	slices.Sort(d.lines)
	return d.lines
}

func (d *dumper) walk(path string, v reflect.Value) {
	if !v.IsValid() || v.IsZero() {
		return
	}
	switch v.Type() {
	case reflect.TypeFor[*coordinator.Shard]():
		return
	case reflect.TypeFor[*coordinator.Timer]():
		if !d.skipsTimers && v.Elem().FieldByName("set").Bool() {
			d.walk(path, v.Elem().FieldByName("deadline"))
		}
		return
	case reflect.TypeFor[time.Duration]():
		if d.skipsTimers {
			return
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		d.walkPointer(path, v)
	case reflect.Interface:
		d.walk(path, v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; !slices.Contains(d.skipped, name) {
				d.walk(path+"."+name, v.Field(i))
			}
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			d.walkElement(fmt.Sprintf("%s[%v]", path, key), value)
		}
	case reflect.Slice, reflect.Array:
		d.walkList(path, v)
	case reflect.Func:
		d.lines = append(d.lines, path+" is set")
	default:
		d.lines = append(d.lines, fmt.Sprint(path, " = ", v))
	}
}

func (d *dumper) walkPointer(path string, v reflect.Value) {
	if slices.Contains(d.ancestors, v.Pointer()) && v.Elem().Kind() == reflect.Struct {
		return
	}
	d.ancestors = append(d.ancestors, v.Pointer())
	d.walk(path, v.Elem())
	d.ancestors = d.ancestors[:len(d.ancestors)-1]
}

func (d *dumper) walkList(path string, v reflect.Value) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		if v.Len() > 0 {
			d.lines = append(d.lines, fmt.Sprintf("%s = %x", path, v))
		}
		return
	}
	for i := range v.Len() {
		d.walkElement(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
	}
}

// walkElement also shows an element that is zero.
func (d *dumper) walkElement(path string, v reflect.Value) {
	d.lines = append(d.lines, path)
	d.walk(path, v)
}

// difference lists the lines that only one of two dumps has.
func difference(before, after []string) string {
	var out strings.Builder
	for _, line := range before {
		if _, found := slices.BinarySearch(after, line); !found {
			fmt.Fprintf(&out, "- %q\n", line)
		}
	}
	for _, line := range after {
		if _, found := slices.BinarySearch(before, line); !found {
			fmt.Fprintf(&out, "+ %q\n", line)
		}
	}
	return out.String()
}

// refusalIn returns the error code of a response that has failed as a whole or in all its parts, or else 0.
func refusalIn(v reflect.Value) (code int16) {
	switch v.Kind() {
	case reflect.Pointer:
		return refusalIn(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			code = refusalIn(v.Index(i))
			if code == 0 {
				return 0
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") && v.Field(i).Int() != 0 {
				return int16(v.Field(i).Int())
			}
		}
		for i := 0; i < v.NumField() && code == 0; i++ {
			code = refusalIn(v.Field(i))
		}
	}
	return code
}
