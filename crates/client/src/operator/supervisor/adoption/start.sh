#!/bin/sh
# Starts any version of the Supervisor on one config: start SUPERVISOR --config=FILE
# Older versions need reports_remote_config, and newer ones refuse it. None has --version, so this shows it that key alone.
# Without a server in its config, it exits at once and lists what is wrong.
set -eu
if MUSTER_PROBE='capabilities: {reports_remote_config: true}' "$1" --config=env:MUSTER_PROBE 2>&1 | grep -q reports_remote_config; then
    MUSTER_SUPERVISOR_CONFIG=$(sed '/^  reports_remote_config:/d' "${2#--config=}")
    export MUSTER_SUPERVISOR_CONFIG
    exec "$1" --config=env:MUSTER_SUPERVISOR_CONFIG
fi
exec "$@"
