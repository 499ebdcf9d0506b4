// Package console tests the web console over HTTP, against clusters in the test's process. The
// module in the directory browser tests it in Chromium.
package console
