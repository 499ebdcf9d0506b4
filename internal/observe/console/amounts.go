package console

import (
	"fmt"
	"html/template"
	"math"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
)

// This file prints numbers that may be unknown or partial.

func amountText[N amount.Number](a amount.Of[N], format func(N) string) string {
	switch {
	case a.IsExact():
		return format(a.Value())
	case a.IsKnown():
		return "at least " + format(a.Value())
	}
	return "unknown"
}

// amountHTML returns a function for the templates. The result of format must have no markup.
func amountHTML[N amount.Number](format func(N) string) func(amount.Of[N]) template.HTML {
	return func(a amount.Of[N]) template.HTML {
		switch {
		case a.IsExact():
			return template.HTML(format(a.Value()))
		case a.IsKnown():
			return template.HTML(`<small class="bound">at least </small>` + format(a.Value()))
		}
		return `<span class="muted">unknown</span>`
	}
}

// timeOf prints a dash for an unknown time, because most of those do not apply, such as the wait of a group without lag.
func timeOf(d amount.Of[time.Duration]) template.HTML {
	if !d.IsKnown() {
		return unknown
	}
	if !d.IsExact() && d.Value() > 2*time.Minute { // it is printed in minutes, and must stay a lower bound
		d = amount.AtLeast(d.Value().Truncate(time.Minute))
	}
	return amountHTML(duration)(d)
}

// decimal keeps the fraction of a small number, so that one record in ten seconds is not 0.
func decimal(v float64) string {
	if v >= 100 {
		return number(int64(math.Round(v)))
	}
	return strconv.FormatFloat(math.Round(100*v)/100, 'f', -1, 64)
}

func bytesPerSecond(v float64) string { return byteRate(int64(math.Ceil(v))) }

func milliseconds(ms float64) string {
	if ms >= 1000 {
		return fmt.Sprintf("%s s", decimal(ms/1000))
	}
	return decimal(ms) + " ms"
}
