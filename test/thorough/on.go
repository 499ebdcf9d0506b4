//go:build thorough

package thorough

const isOn = true
