// Package setup owns ottla init: the directory with a secured cluster's CA, certificates and settings, and the
// step of each host's install.sh that puts those files in place.
//
// Called by cli through the table of tools.
//
// ottla init contacts the hosts only to check a step of --new-ca. This package never starts a process, and never replaces a key that it could not read or that another CA has
// signed. Each run makes all its checks before its first write.
//
// Start at command.go. layout.go turns the command line into hosts, and directory.go plans their files. On a host,
// templates/install.sh runs install.go, whose disks.go decides whether an empty directory may be formatted,
// and whose compare.go asks the running brokers for their settings.
//
// A change of the CA begins at new_ca.go. ca_history.go is its state, node_check.go asks the nodes, authority.go and
// client_trust.go plan the directory's files, and install_certificates.go those of a host.
package setup
