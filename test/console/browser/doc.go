// Package browser drives the console of `ottla cluster` in headless Chromium, which must be on the
// PATH. It is a module of its own, so that the browser driver is no dependency of Ottla.
package browser
