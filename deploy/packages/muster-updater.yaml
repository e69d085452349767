# The updater's .deb and .rpm, for nFPM. scripts/release/packages sets the variables.
name: muster-updater
version: ${VERSION}
arch: ${ARCH}
section: admin
maintainer: The Muster project
license: Apache-2.0
description: |
  upgrades an OpenTelemetry collector for Muster
  It runs above the OpAMP Supervisor, installs the collector that a
  rollout names, and returns to the last good one if that fails.
depends: [ca-certificates]

contents:
  - {src: "${TREE}/muster-updater", dst: /usr/bin/muster-updater, expand: true}
  - {dst: /usr/share/doc/muster-updater, type: dir}
  - {src: "${TREE}/THIRD_PARTY_NOTICES.txt", dst: /usr/share/doc/muster-updater/THIRD_PARTY_NOTICES.txt, expand: true}
  - {src: LICENSE, dst: /usr/share/doc/muster-updater/copyright, file_info: {mode: 0644}}
