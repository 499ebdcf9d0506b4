// Package kubernetes owns the commands that the Helm chart in packaging/chart runs: a pod's settings, the Job that carries out a
// change of the chart's values, and the renewal of the certificate.
//
// Called by cli through the table of tools.
//
// The Job does with the manual's own tools what an administrator does on hosts, and then ends. It keeps no state of its own, so it
// may be killed at any time. It never forces a step: while one is unsafe, it waits and says why. It never deletes a volume or a
// Secret, and never replaces a certificate that another CA has signed.
//
// Start at job.go, whose step lists the work in its order.
package kubernetes
