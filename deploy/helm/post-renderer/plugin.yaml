# A plugin for Helm 4 that adds the stable overlays to a release's collector configs. See docs/reference/overlays.md.
apiVersion: v1
type: postrenderer/v1
name: muster
version: 1.0.0
runtime: subprocess
runtimeConfig:
  platformCommand:
    - command: muster
      args: [overlays, render, --file=-]
