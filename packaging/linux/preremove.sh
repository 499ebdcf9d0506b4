#!/bin/sh
# Shuts the node and the backup down on removal (dpkg passes "remove", rpm 0), but not on an upgrade.
set -e
case "$1" in remove | 0)
	if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
		systemctl disable --now ottla.service ottla-backup.service || true
	fi
esac
