// Package objectstore implements env.ObjectStore with a directory and with S3.
//
// Called by env/real and env/process. Never retries: the caller owns the backoff, so that it can
// report each failure. Never holds more than a small buffer of an upload in memory.
package objectstore
