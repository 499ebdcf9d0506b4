package console

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/samples"
)

// chart has some series over the same intervals. Its SVG is one unit wide for each interval, and 100 units high.
type chart struct {
	ID, Title string
	Series    []series
	Top       float64 `json:"-"` // the value at the upper edge

	format func(float64) string
}

// series has a value for each interval, the oldest first.
type series struct {
	Name   string
	Values []amount.Of[float64]
	// Now is the present value, from the same source as the rest of the page. It is nil if only the samples have one.
	Now   *amount.Of[float64] `json:",omitempty"`
	Class string              `json:"-"`

	chart *chart
}

func newChart(id, title string, format func(float64) string) *chart {
	return &chart{ID: id, Title: title, format: format, Top: 2}
}

func (c *chart) add(name, class string, intervals []samples.Joined, value func(samples.Joined) amount.Of[float64]) *chart {
	s := series{Name: name, Class: class, chart: c}
	for _, j := range intervals {
		v := value(j)
		s.Values = append(s.Values, v)
		c.Top = max(c.Top, roundUp(v.Value()))
	}
	c.Series = append(c.Series, s)
	return c
}

// endWith gives the series that was added last its present value.
func (c *chart) endWith(now amount.Of[float64]) { c.Series[len(c.Series)-1].Now = &now }

// Period says what the figures above the chart stand for.
func (c *chart) Period() string {
	if c.Series[0].Now != nil {
		return "now"
	}
	return "last 10 s"
}

// roundUp returns a round number that has a round half.
func roundUp(v float64) float64 {
	magnitude := math.Pow(10, math.Floor(math.Log10(max(v, 1))))
	for _, factor := range []float64{1, 2, 4, 6, 8} {
		if v <= factor*magnitude {
			return factor * magnitude
		}
	}
	return 10 * magnitude
}

// tick is a label of an axis, at an SVG length.
type tick struct{ At, Text string }

// Ticks returns the labels of the vertical axis.
func (c *chart) Ticks() []tick {
	return []tick{{"0%", c.format(c.Top)}, {"50%", c.format(c.Top / 2)}, {"100%", "0"}}
}

// Latest is the present value, or else that of the last interval.
func (s series) Latest() string { return s.text(*cmp.Or(s.Now, &s.Values[len(s.Values)-1])) }

func (s series) text(v amount.Of[float64]) string {
	if !v.IsKnown() {
		return "no data"
	}
	return amountText(v, s.chart.format)
}

// Texts has all values, for the script that shows the one under the pointer.
func (s series) Texts() string {
	texts := make([]string, len(s.Values))
	for i, v := range s.Values {
		texts[i] = s.text(v)
	}
	return strings.Join(texts, "|")
}

// Line is the path of the exact values, and Bounds that of the lower bounds. Neither crosses an unknown interval.
func (s series) Line() string { return s.path(amount.Of[float64].IsExact, false /* isArea */) }

// Bounds is explained at Line.
func (s series) Bounds() string {
	return s.path(func(v amount.Of[float64]) bool { return v.IsKnown() && !v.IsExact() }, false /* isArea */)
}

// Area is the space below Line.
func (s series) Area() string { return s.path(amount.Of[float64].IsExact, true /* isArea */) }

// path draws each run of the selected values as steps, since a value stands for its whole interval.
func (s series) path(selects func(amount.Of[float64]) bool, isArea bool) string {
	var d strings.Builder
	isDrawn := func(i int) bool { return i >= 0 && i < len(s.Values) && selects(s.Values[i]) }
	for i, v := range s.Values {
		if !isDrawn(i) {
			continue
		}
		y := 100 - 100*v.Value()/s.chart.Top
		switch {
		case !isDrawn(i-1) && isArea:
			fmt.Fprintf(&d, "M%d 100V%.1f", i, y)
		case !isDrawn(i - 1):
			fmt.Fprintf(&d, "M%d %.1f", i, y)
		case v != s.Values[i-1]:
			fmt.Fprintf(&d, "H%dV%.1f", i, y)
		}
		if !isDrawn(i + 1) {
			fmt.Fprintf(&d, "H%d", i+1)
		}
		if !isDrawn(i+1) && isArea {
			d.WriteString("V100")
		}
	}
	return d.String()
}

// timeTicks labels round minutes between two times.
func timeTicks(from, to time.Time) (all []tick) {
	step := time.Minute
	for _, longer := range []time.Duration{5 * time.Minute, 10 * time.Minute, 15 * time.Minute} {
		if to.Sub(from) > 5*step {
			step = longer
		}
	}
	for at := from.Truncate(step).Add(step); !at.After(to); at = at.Add(step) {
		all = append(all, tick{percent(at.Sub(from), to.Sub(from)), at.UTC().Format("15:04")})
	}
	return all
}
