#!/bin/sh
# Shuts the node down on removal (dpkg passes "remove", rpm 0), but not on an upgrade.
set -e
case "$1" in remove | 0)
	if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
		systemctl disable --now ottla.service || true
	fi
esac
