#!/bin/sh
# Installs and starts node {{.ID}} of cluster {{.ClusterID}}. Run it on {{.Name}}, and again after a renewal
# of the certificates, a step of --new-ca, an edit of server.properties, or a replaced disk. It never restarts a node that runs.
# Each ottla init rewrites this script.
set -eu
umask 027
PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin
source=$(cd "$(dirname "$0")" && pwd)

usage='Usage: sudo sh install.sh [flags]
  --dir DIR      keep everything in DIR and run as the calling user, without root or systemd
  --no-start     leave the start to you or your service manager
  --new-disk     confirm that the data of this host is gone for good, and that its disk is not just unmounted
  --behind-nat   confirm that this machine is {{.Name}}, although it has no address of that name
  --different-settings
                 confirm that this new broker is meant to differ from the running ones, as in its retention'

fail() {
	echo "install.sh: $1" >&2
	exit 1
}

append() {
	[ -z "$(tail -c 1 "$2")" ] || echo >>"$2" # the last line lacks its end
	echo "$1" >>"$2"
}

dir='' starts=true confirmed=''
while [ $# -gt 0 ]; do
	case $1 in
	--dir)
		[ -n "${2:-}" ] || fail "--dir needs a directory"
		dir=$2
		shift
		;;
	--no-start) starts=false ;;
	--new-disk | --behind-nat | --different-settings) confirmed="$confirmed $1" ;;
	-h | --help) echo "$usage" && exit ;;
	*) fail "$1 is no flag. $usage" ;;
	esac
	shift
done
command -v ottla >/dev/null || fail "ottla is not in PATH; install the package, or copy the archive's bin/ottla to /usr/local/bin"

as_node='' owner='' units=''
if [ -n "$dir" ]; then
	case $dir in /*) ;; *) dir=$PWD/$dir ;; esac
	log=$dir/server.log pid_file=$dir/server.pid
else
	[ "$(id -u)" = 0 ] || fail "run it with sudo, or give --dir DIR to keep everything in a directory of your own"
	dir=/etc/ottla owner=ottla log=/var/log/ottla.log pid_file=/run/ottla.pid
	if command -v useradd >/dev/null; then
		getent group ottla >/dev/null || groupadd --system ottla
		getent passwd ottla >/dev/null ||
			useradd --system --no-log-init --gid ottla --no-create-home --home-dir /var/lib/ottla --shell /usr/sbin/nologin ottla
	elif ! id ottla >/dev/null 2>&1; then # BusyBox, of which some builds lack even adduser
		free=999
		while cut -d: -f3 /etc/passwd /etc/group | grep -qx $free; do free=$((free - 1)); done
		grep -q '^ottla:' /etc/group || append "ottla:x:$free:" /etc/group
		append "ottla:*:$free:$(grep '^ottla:' /etc/group | cut -d: -f3)::/var/lib/ottla:/sbin/nologin" /etc/passwd
	fi
	as_node='setpriv --reuid ottla --regid ottla --init-groups'
	$as_node true 2>/dev/null || as_node='su -s /usr/bin/env -- ottla' # BusyBox's setpriv cannot change the user
	# A moved file would keep the SELinux label of a home directory, with which systemd may not run it.
	$as_node env "$(command -v ottla)" version >/dev/null ||
		fail "the user ottla cannot run $(command -v ottla); copy it, as with: sudo install -m 755 $(command -v ottla) /usr/local/bin"
	if systemctl daemon-reload 2>/dev/null; then units=/etc/systemd/system; fi
fi
cd /

# This step changes nothing if the files are for another host or cluster, or if a disk is not mounted.
# shellcheck disable=SC2086 # $confirmed is a list of flags
ottla install-files --from "$source" --to "$dir" --owner "$owner" --units "$units" --host {{.Name}} --cluster-id={{.ClusterID}} $confirmed
{{- with .CAs.Step}} \
	--new-ca {{.}}{{range $.CAs.Fingerprints}} --cas {{.}}{{end}}
{{- end}}
dir=$(cd "$dir" && pwd -P) # is_running needs one spelling

format() { $as_node ottla storage format --config "$dir/server.properties" --cluster-id={{.ClusterID}} "$@"; }
if [ -e "$dir/formatted" ]; then
	format --no-initial-controllers --ignore-formatted >/dev/null
else
	outlook=$(format --found-or-join)
	echo "$outlook" | grep -v '^No answer' # the last step asks again
fi
if [ ! -e "$dir/formatted" ]; then
	echo "While this file exists, install.sh lets this host join cluster {{.ClusterID}}, and never found it again." >"$dir/formatted"
	sync "$dir/formatted" "$dir"
fi

is_running() {
	pid=$(cat "$pid_file" 2>/dev/null) &&
		{ tr '\0' ' ' <"/proc/$pid/cmdline" || ps -p "$pid" -o args=; } 2>/dev/null | grep -qF "server $dir/server.properties"
}

if ! $starts; then
	echo "Start the node${owner:+ as the user $owner} with: ottla server $dir/server.properties"
	exit
elif [ -n "$units" ]; then
	systemctl daemon-reload
	systemctl --quiet enable --now ottla
elif ! is_running; then
	# shellcheck disable=SC2046,SC2086 # macOS has no setsid, BusyBox may have no nohup, and $as_node is a command with its flags
	$(command -v nohup) $(command -v setsid) $as_node ottla server "$dir/server.properties" </dev/null >>"$log" 2>&1 &
	echo $! >"$pid_file"
fi

quorum=$($as_node ottla install-wait "$dir/server.properties")
case $quorum in 'The quorum is complete'*) ottla ready "$dir/server.properties" --wait 30s >/dev/null || true ;; esac
if [ -n "$units" ]; then
	systemctl --quiet is-active ottla || fail "the node has stopped; journalctl -u ottla says why"
	echo "The service ottla runs. Its log: journalctl -u ottla"
else
	is_running || fail "the node has stopped; $log ends with: $(tail -n 5 "$log")"
	echo "The node runs as process $pid. Its log: $log. Without a service manager, run this command again after a reboot."
fi
echo "$quorum"
