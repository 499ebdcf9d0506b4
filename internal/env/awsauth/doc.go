// Package awsauth finds AWS credentials, and signs logins to Amazon MSK with them.
//
// Called by env/objectstore for S3, and by security/sasl. Its functions block, and cache nothing.
//
// Never starts a process, never implements a signature, and never puts a secret key into an error.
package awsauth
