package duration

import (
	"math"
	"testing"
	"time"
)

func TestConversionsSaturate(t *testing.T) {
	for name, c := range map[string]struct{ got, want time.Duration }{
		"milliseconds":         {Millis(int32(1500)), 1500 * time.Millisecond},
		"a negative marker":    {Millis(-1), -time.Millisecond},
		"largest INT seconds":  {Seconds(math.MaxInt32), math.MaxInt32 * time.Second},
		"largest INT minutes":  {Of(math.MaxInt32, time.Minute), Forever},
		"largest LONG":         {Millis(int64(math.MaxInt64)), Forever},
		"smallest LONG":        {Millis(int64(math.MinInt64)), -Forever},
		"just below the limit": {Millis(Forever.Milliseconds() - 1), Forever - time.Millisecond},
		"just above the limit": {Millis(Forever.Milliseconds() + 1), Forever},
		"a fraction":           {Scale(time.Second, 0.25), 250 * time.Millisecond},
		"infinity":             {Scale(time.Second, math.Inf(1)), Forever},
		"minus infinity":       {Scale(time.Second, math.Inf(-1)), -Forever},
		"not a number":         {Scale(time.Second, math.NaN()), 0},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}

func TestMillisecondsSaturate(t *testing.T) {
	for name, c := range map[string]struct{ got, want int64 }{
		"a field":          {int64(Int32Millis(time.Minute)), 60_000},
		"a full field":     {int64(Int32Millis(25 * 24 * time.Hour)), math.MaxInt32},
		"a negative field": {int64(Int32Millis(-Forever)), math.MinInt32},
		"a sum":            {AddMillis(1000, -1), 999},
		"a large sum":      {AddMillis(1000, math.MaxInt64), math.MaxInt64},
		"a small sum":      {AddMillis(-1000, math.MinInt64), math.MinInt64},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %d, want %d", name, c.got, c.want)
		}
	}
}
