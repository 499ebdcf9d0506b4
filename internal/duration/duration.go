package duration

import (
	"math"
	"time"
)

// Forever is the longest duration that this package returns, about 73 years. The sum of a clock's
// reading and three such durations still fits into a time.Duration.
const Forever = math.MaxInt64 / 4 / time.Hour * time.Hour

type integer interface {
	~int | ~int16 | ~int32 | ~int64
}

// Of returns n times a positive unit, within ±Forever.
func Of[N integer](n N, unit time.Duration) time.Duration {
	limit := int64(Forever / unit)
	switch {
	case int64(n) > limit:
		return Forever
	case int64(n) < -limit:
		return -Forever
	}
	return time.Duration(n) * unit
}

// Millis returns n milliseconds, within ±Forever.
func Millis[N integer](n N) time.Duration { return Of(n, time.Millisecond) }

// Seconds returns n seconds, within ±Forever.
func Seconds[N integer](n N) time.Duration { return Of(n, time.Second) }

// Scale returns factor times d, within ±Forever. It returns 0 if the product is not a number.
func Scale(d time.Duration, factor float64) time.Duration {
	product := float64(d) * factor
	if math.IsNaN(product) {
		return 0
	}
	return time.Duration(min(max(product, float64(-Forever)), float64(Forever)))
}

// Int32Millis returns d for a 32-bit field of milliseconds, which holds at most 24 days.
func Int32Millis(d time.Duration) int32 {
	return int32(min(max(d.Milliseconds(), math.MinInt32), math.MaxInt32))
}

// AddMillis adds milliseconds to a timestamp. A sum beyond the range of int64 stays at its end.
func AddMillis(timestampMs, ms int64) int64 {
	switch {
	case ms > 0 && timestampMs > math.MaxInt64-ms:
		return math.MaxInt64
	case ms < 0 && timestampMs < math.MinInt64-ms:
		return math.MinInt64
	}
	return timestampMs + ms
}
