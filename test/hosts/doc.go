// Package hosts tests real processes on hosts that lose a volume, change their addresses or have a stalled disk.
// Its tests need the build tag thorough, and that of the disk needs root.
package hosts
