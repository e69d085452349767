# The files of the answer `path`, and the names that logrotate gives them, with and without `dateext`. The receiver knows a
# file by its first bytes, so it finishes one that was renamed while the collector was down.
- "{{path}}"
- "{{path}}.1"
- "{{path}}-20??????"
