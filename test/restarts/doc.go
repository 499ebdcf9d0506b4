// Package restarts tests safe restarts on real nodes: `ottla cluster safe-to-stop` and /insyncz.
package restarts
