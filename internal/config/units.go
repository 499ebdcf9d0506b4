package config

import (
	"strings"
	"time"
)

// TimeUnit returns the unit that a setting's name ends with, or 0 if the setting is no duration.
func TimeUnit(key string) time.Duration {
	switch key[strings.LastIndexByte(key, '.')+1:] {
	case "ms", "millis":
		return time.Millisecond
	case "seconds", "secs":
		return time.Second
	case "minutes":
		return time.Minute
	case "hours":
		return time.Hour
	}
	return 0
}

func mustHaveUnit(key string) time.Duration {
	unit := TimeUnit(key)
	if unit == 0 {
		panic("config: " + key + " is no duration")
	}
	return unit
}
