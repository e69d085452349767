# What the steps of a release share. Source it from the root of the checkout.
# shellcheck shell=bash disable=SC2034

cache=${MUSTER_CACHE:-$HOME/.cache/muster}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/target}
export MUSTER_TOOLS=${MUSTER_TOOLS:-$cache/tools}
export PATH=$MUSTER_TOOLS/bin:$PATH
umask 022

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
collector_version=$(sed -n 's/^  version: *//p' deploy/images/otelcol.yaml)
registry=${REGISTRY:-localhost}
notices=THIRD_PARTY_NOTICES.txt

# The oldest glibc that the server runs on, which is that of RHEL 8.
glibc=2.28

# From the name of an architecture in Go, Debian and images to its name in Rust and `uname`.
declare -A machines=([amd64]=x86_64 [arm64]=aarch64)
# The server links a prebuilt RocksDB, so it is built only for this machine.
server_arch=$(go env GOHOSTARCH)

# Holds the programs between the steps: the server in server/, and the static ones in a directory for each architecture.
stage=$CARGO_TARGET_DIR/dist
