#!/bin/sh
# The user and /var/lib/ottla stay, even after a purge.
set -e
if [ "$1" = purge ]; then
	rm -f "${DPKG_ROOT:-}/etc/ottla/server.properties"
fi
if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
