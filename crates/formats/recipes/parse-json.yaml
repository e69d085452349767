id: parse-json
title: Parse logs as JSON
description: Adds the fields of a JSON body of up to 64 KiB as attributes. The body and existing attributes stay.
category: transform
forTenants: true
name: json
insert: logs
config: |
  processors:
    transform/{{name}}:
      # An error would quote the record in the collector's own log.
      error_mode: silent
      log_statements:
        - 'merge_maps(log.attributes, ParseJSON(log.body), "insert") where IsString(log.body) and Len(log.body) <= 65536 and IsMatch(log.body, "^\\s*\\{")'
