//go:build thorough

package thorough

// IsOn lets a test take more seeds or a larger bound.
const IsOn = true
