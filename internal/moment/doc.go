// Package moment owns the spellings of a point in time and of a duration that people type.
//
// Called by the tools for their flags, and by the web console for its fields.
//
// Never reads a clock.
package moment
