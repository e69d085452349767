id: parse-regex
title: Parse logs by a regex
description: Adds the named groups that match a body of up to 4 KiB as attributes. The body and existing attributes stay.
category: transform
forTenants: true
name: fields
questions:
  - key: regex
    label: Regular expression
    help: With a named group, such as status=(?P<status>\d+)
    pattern: '.*\(\?P?<.*'
    regex: true
insert: logs
config: |
  processors:
    transform/{{name}}:
      error_mode: silent
      log_statements:
        - 'merge_maps(log.attributes, ExtractPatterns(log.body, {{regex|ottl}}), "insert") where IsString(log.body) and Len(log.body) <= 4096'
