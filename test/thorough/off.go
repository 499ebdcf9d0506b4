//go:build !thorough

package thorough

const isOn = false
