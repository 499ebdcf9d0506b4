// Package duration owns the conversions from numbers and ISO 8601 to time.Duration, and back to numbers. They saturate, because
// people write "for ever" as the largest number that a setting takes: 2147483647 minutes are 4,083
// years, and a time.Duration wraps around after 292.
//
// Called wherever a setting, a flag or a request's field becomes a duration, and where a duration goes
// into a 32-bit field. test/support/headers keeps raw conversions out of new code.
//
// Never reads a clock.
package duration
