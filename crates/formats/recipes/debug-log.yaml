id: debug-log
title: Collector's debug log
description: Sets the level of the collector's own log to debug. That log can then contain unmasked records.
category: debug
name: debug-log
config: |
  service:
    telemetry:
      logs: {level: debug}
