#!/bin/sh
# Creates the user and the data directory. It never starts or restarts the node: the nodes of a
# cluster must restart one at a time.
set -e
root=${DPKG_ROOT:-} # set when dpkg installs into another directory

# Prints the entry of ottla in the database passwd or group.
entry() {
	if [ -n "$root" ]; then grep '^ottla:' "$root/etc/$1"; else getent "$1" ottla; fi
}

entry group >/dev/null || groupadd ${root:+--prefix "$root"} --system ottla
gid=$(entry group | cut -d: -f3)
if ! entry passwd >/dev/null; then
	useradd ${root:+--prefix "$root"} --system --no-log-init --gid "$gid" --no-create-home \
		--home-dir /var/lib/ottla --shell /usr/sbin/nologin ottla
fi

# The configuration may come to hold passwords. An upgrade keeps the administrator's permissions.
case "$1:${2:-}" in configure: | 1:)
	chgrp "$gid" "$root/etc/ottla"
	chmod 750 "$root/etc/ottla"
esac
# dpkg would stop to ask about an edited conffile, so the deb does here what rpm does by itself: a first
# installation gets the sample, and an upgrade replaces only an earlier sample that nobody has edited.
properties=$root/etc/ottla/server.properties
sample=$root/usr/share/ottla/server.properties
earlier_sample=1919b75a84fd0e3a60eae1430fb56110d42bd5ed07a71f1ce5b09b6b63ef9a03
if [ "$1" = configure ] && [ ! -L "$properties" ]; then
	if [ -z "${2:-}" ] && [ ! -e "$properties" ]; then
		install -m 644 "$sample" "$properties"
	elif [ -f "$properties" ] && [ "$(sha256sum <"$properties")" = "$earlier_sample  -" ]; then
		cp --attributes-only --preserve=all "$properties" "$properties.dpkg-new"
		cat "$sample" >"$properties.dpkg-new"
		sync "$properties.dpkg-new"
		mv "$properties.dpkg-new" "$properties"
	fi
fi
# This is no conffile, because dpkg would stop to ask about a file that the administrator has created.
backup=$root/etc/ottla/backup.env
if [ ! -e "$backup" ] && [ ! -L "$backup" ]; then
	install -m 600 "$root/usr/share/ottla/backup.env" "$backup"
fi
if [ ! -e "$root/var/lib/ottla" ]; then
	install -d -m 750 -o "$(entry passwd | cut -d: -f3)" -g "$gid" "$root/var/lib/ottla"
fi
if [ -z "$root" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
