#!/bin/sh
# Makes the collector's service start the Supervisor, which starts the collector with the same arguments. The service keeps
# its user, variables, limits and drop-ins. Install the opampsupervisor package, and run this as root.
set -eu
service=@@service@@
executable=@@executable@@
storage=@@storage@@
token_variable=@@token@@
updater_options=@@updater@@
layer_checksum=@@checksum@@
# Empty unless the layer masks.
clear_pipelines=@@clear@@
supervisor=/usr/bin/opampsupervisor
own=/etc/muster-supervisor/$service
drop_in=/etc/systemd/system/$service.service.d/zz-muster.conf

stop() {
    echo "Nothing was changed: $*" >&2
    exit 1
}
property() { TZ=UTC systemctl show --value --property "$1" "$service"; }
runs() { [ "$(readlink "/proc/$1/exe")" = "$(readlink -f "$2")" ]; }
children() { grep -ls "^PPid:[[:space:]]*$1\$" /proc/[0-9]*/status | cut -d / -f 3; }
# An item of a YAML list. The Supervisor reads $$ as $.
item() { printf '%s\n' "$1" | sed -e "s/'/''/g" -e 's/[$]/$$/g' -e "s/.*/    - '&'/"; }

[ "$(id -u)" = 0 ] || stop "run this as root"
[ -x $supervisor ] || stop "$supervisor is missing: install the opampsupervisor package"
updater=
[ -z "$updater_options" ] || updater=$(command -v muster-updater) || stop "muster-updater is missing: install its package"
[ -z "$token_variable" ] || printenv "$token_variable" | grep -q . || stop "set $token_variable to an agent token"
! systemctl is-active --quiet opampsupervisor || stop "the opampsupervisor service is running: disable it, remove /etc/opampsupervisor/config.yaml and start $service"
pid=$(property MainPID)
if [ "${pid:-0}" != 0 ]; then
    directory=/proc/$pid/cwd since=$(property ExecMainStartTimestamp)
    uid=$(awk '/^Uid:/ { print $2 }' "/proc/$pid/status")
    gid=$(awk '/^Gid:/ { print $2 }' "/proc/$pid/status")
else
    # An earlier run has saved the arguments, so this one can repair a service that no longer starts.
    [ -e "$drop_in" ] || stop "$service is not running, so its arguments are unknown: start it, or pass --service"
    directory=/$(property WorkingDirectory | sed 's|^[^/]*||') since=now
    user=$(property User)
    uid=$(id -u "${user:-root}")
    gid=$(stat -c %g "$own/config.yaml")
fi
[ "$(property NeedDaemonReload)" = no ] || stop "the unit of $service has changed: run systemctl daemon-reload, and restart it"
case $(property Type),$(property DynamicUser),$(property RootDirectory)$(property RootImage) in
    simple,no, | exec,no,) ;;
    *) stop "$service needs Type=simple or exec, and no DynamicUser, RootDirectory or RootImage" ;;
esac

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/new"
if [ -e "$drop_in" ]; then
    cp "$own/arguments" "$work/new/"
else
    started=$(property ExecStart | sed 's/^{ path=\([^;]*\) ;.*/\1/')
    { runs "$pid" "$executable" && runs "$pid" "$started"; } ||
        stop "$service does not start $executable directly: pass --executable, remove its wrapper, or restart it after an upgrade"
    [ "$(wc -l <"/proc/$pid/cmdline")" = 0 ] || stop "an argument of $service has several lines: move it into a config file"
    tr '\0' '\n' <"/proc/$pid/cmdline" | sed 1d >"$work/new/arguments"
fi

# A file that has changed since the start may be broken, and then not even the old service would start again.
touch -d "$since + 1 second" "$work/started"
check_file() {
    (cd "$directory" && [ -f "$1" ]) || stop "a --config of $service is not a file or a variable, so the Supervisor cannot read it"
    [ -z "$(cd "$directory" && find -L "$1" -newer "$work/started")" ] || stop "$1 has changed since $service started: restart it first"
    ! (cd "$directory" && grep -Eq '^[^#]*[ {,"]opamp"?:( |\{|.?$)' "$1") ||
        stop "$1 has an opamp extension: remove the report-only settings, or rename it to opamp/NAME, and restart $service"
    ! (cd "$directory" && grep -Eq 'muster[.](count|suspect)|added by muster overlays render' "$1") ||
        stop "$1 has rendered overlays: run muster overlays render --remove on it, and restart $service"
}
touch "$work/files" "$work/args" "$work/config" "$work/layer"
while IFS= read -r argument; do
    case $argument in
        --config) IFS= read -r uri ;;
        --config=*) uri=${argument#*=} ;;
        *) item "$argument" >>"$work/args" && continue ;;
    esac
    case $uri in
        env:*) echo "$uri" >>"$work/config" ;;
        *)
            check_file "${uri#file:}"
            (cd "$directory" && cat "${uri#file:}") >>"$work/config"
            ;;
    esac
    item "$uri" >>"$work/files"
done <"$work/new/arguments"
[ -s "$work/files" ] || stop "$service has no --config argument"

# Masking and disk queues are merged over the config that they were generated for, and would break any other.
if [ "$(cksum <"$work/config")" = "$layer_checksum" ]; then
    cat >"$work/new/start.yaml" <<'END'
@@layer@@
END
    [ -z "$clear_pipelines" ] || item "$clear_pipelines" >"$work/layer"
    item "$own/start.yaml" >>"$work/layer"
elif [ -n "$clear_pipelines" ]; then
    stop "this script masks another config than that of $service: print it again with -f and this host's config"
fi

{
    cat - "$work/files" <<'END'
@@head@@agent:
  config_files:
END
    cat - "$work/layer" <<'END'
@@files@@    # Masking and disk queues follow, if there are any. Run this script again when the files above change.
END
    cat - "$work/args" <<'END'
  args:
END
    cat <<'END'
@@rest@@
END
} >"$work/new/config.yaml"
if ! grep -q MUSTER_QUEUE_BYTES_ "$work/new/config.yaml"; then
    volume=$storage
    while [ ! -d "$volume" ]; do volume=$(dirname "$volume"); done
    # An eighth of the volume, and at most 4 GiB. Each queue holds at least one batch.
    budget=$(($(df -Pk "$volume" | awk 'NR == 2 { print $2 }') * 128))
    [ $budget -le 4294967296 ] || budget=4294967296
    for queues in 1 2 4 8 16 32; do
        echo "    MUSTER_QUEUE_BYTES_$queues: \"$((budget / queues < 524288 ? 524288 : budget / queues))\""
    done >"$work/sizes"
    sed -i "/^    MUSTER_STORAGE_DIR:/r $work/sizes" "$work/new/config.yaml"
fi
[ -z "$token_variable" ] || printf '%s=%s\n' "$token_variable" "$(printenv "$token_variable")" >"$work/new/environment"
cat >"$work/new/start" <<'START'
@@start@@
START
# shellcheck disable=SC2086  # the options are plain words
[ -z "$updater" ] || "$updater" --check --config="$work/new/config.yaml" $updater_options || stop "this host cannot install collector packages"
chmod 600 "$work"/new/*
chgrp "$gid" "$work/new/config.yaml"
chmod 640 "$work/new/config.yaml"
chmod 644 "$work/new/start"
[ ! -e "$work/new/start.yaml" ] || chmod 644 "$work/new/start.yaml"

# shellcheck disable=SC2317  # a trap calls it
restore() {
    set +e
    trap '' HUP INT TERM PIPE
    rm -rf "$own" "$drop_in"
    [ ! -e "$work/old" ] || cp -Rp "$work/old" "$own"
    [ ! -e "$work/drop-in" ] || cp "$work/drop-in" "$drop_in"
    systemctl daemon-reload
    systemctl reset-failed "$service"
    state="runs as before"
    { systemctl restart "$service" && sleep 2 && systemctl is-active --quiet "$service"; } || state="HAS NOT STARTED AGAIN"
    echo "The collector did not come up under the Supervisor, so the change was undone. $service $state. See journalctl -u $service" >&2
    rm -rf "$work"
    exit 1
}
[ ! -e "$own" ] || cp -Rp "$own" "$work/old"
[ ! -e "$drop_in" ] || cp "$drop_in" "$work/drop-in"
trap restore EXIT
trap 'exit 1' HUP INT TERM

umask 022
mkdir -p "$own" "${drop_in%/*}"
cp -p "$work"/new/* "$own/"
install -d -m 700 -o "$uid" -g "$gid" "$storage"
start="/bin/sh $own/start $supervisor"
if [ -n "$updater" ]; then
    start="$updater --config=$own/config.yaml $updater_options -- $start"
else
    start="$start --config=$own/config.yaml"
fi
cat >"$drop_in" <<END
# To back out, remove this file, run systemctl daemon-reload, and restart $service.
[Service]
ExecStart=
ExecStart=$start
# SIGHUP would end the Supervisor.
ExecReload=
EnvironmentFile=-$own/environment
ReadWritePaths="$storage"
KillMode=mixed
END
# After a kill during an upgrade, the next start returns to the last good collector.
[ -z "$updater" ] || echo Restart=always >>"$drop_in"
systemctl daemon-reload
! systemctl is-failed --quiet "$service" || systemctl reset-failed "$service"
systemctl restart "$service"

# The Supervisor first probes the collector with an empty config. Only the real one has its log settings.
pid=$(property MainPID) steady=0 previous=
for _ in $(seq 50); do
    sleep 1
    [ -e "/proc/$pid" ] || break
    child=$(children "$pid")
    [ -z "$updater" ] || child=$(children "$child")
    if [ -n "$child" ] && [ "$child" = "$previous" ] && grep -qs output_paths "$storage/effective.yaml"; then
        steady=$((steady + 1))
    else
        steady=0
    fi
    previous=$child
    if [ $steady = 10 ]; then
        trap 'rm -rf "$work"' EXIT
        echo "$service now runs under the Supervisor. The collector's arguments are in $own/config.yaml."
        [ -z "$updater" ] || echo "Once a rollout has installed a collector, upgrading $executable has no effect."
        exit 0
    fi
done
exit 1
