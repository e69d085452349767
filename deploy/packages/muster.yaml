# The server's .deb and .rpm, for nFPM. scripts/release/packages sets the variables.
name: muster
version: ${VERSION}
arch: ${ARCH}
section: admin
maintainer: The Muster project
license: Apache-2.0
description: |
  control plane for OpenTelemetry collectors
  Muster keeps a live inventory of collectors and rolls out their
  configuration in waves, with previews, gates and rollback.

contents:
  - {src: "${TREE}/bin/muster", dst: /usr/bin/muster, expand: true}
  - {src: "${TREE}/bin/muster-loadtest", dst: /usr/bin/muster-loadtest, expand: true}
  - {src: deploy/systemd/muster.service, dst: /usr/lib/systemd/system/muster.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/muster.conf, dst: /usr/lib/sysusers.d/muster.conf, file_info: {mode: 0644}}
  - {src: deploy/systemd/muster.default, dst: /etc/default/muster, type: "config|noreplace", file_info: {mode: 0640}}
  - {src: "${TREE}/share/doc/muster", dst: /usr/share/doc/muster, type: tree, expand: true}
  - {src: LICENSE, dst: /usr/share/doc/muster/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: "${TREE}/share/man/man1/*", dst: /usr/share/man/man1/, expand: true}
  - {src: "${TREE}/share/bash-completion/completions/*", dst: /usr/share/bash-completion/completions/, expand: true}
  - {src: "${TREE}/share/fish/vendor_completions.d/*", dst: /usr/share/fish/vendor_completions.d/, expand: true}
  - {src: "${TREE}/share/zsh/site-functions/*", dst: /usr/share/zsh/vendor-completions/, packager: deb, expand: true}
  - {src: "${TREE}/share/zsh/site-functions/*", dst: /usr/share/zsh/site-functions/, packager: rpm, expand: true}

scripts:
  preinstall: deploy/packages/preinst
  postinstall: deploy/packages/postinst
  preremove: deploy/packages/prerm
  postremove: deploy/packages/postrm

overrides:
  deb:
    depends: ["libc6 (>= ${GLIBC})", libgcc-s1 | libgcc1, passwd]
  rpm:
    depends: ["glibc >= ${GLIBC}", libgcc, shadow-utils]
