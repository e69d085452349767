# Joins the lines of each stack trace in an `attributes._line.stream`. The operator after it must have the ID `parse`.
#
# A recombine operator looks at one line and never at its neighbour, so this takes three steps.

# These can only continue a record: indented and empty lines, and the other lines within the traces of Java, .NET, Python,
# Node.js and Go.
- type: recombine
  source_identifier: attributes._line.stream
  combine_field: body
  is_first_entry: "body startsWith '  + Exception Group ' ||
    body not matches `^(?:\\t|  |$|Caused by: | ---> |--- End of |During handling of the above |The above exception was |\
    Stack \\(most |Require stack:|- /|Emitted 'error' event |Node\\.js v\\d| ?\\^+$|[\\]})]+$|\
    goroutine \\d+ .*:$|created by |\\[signal |runtime stack:|exit status \\d+$|\
    (?:panic|[\\w./-]+\\.[\\w.()*\\[\\]]+)\\([^a-z]*(?:0x.*)?\\)$|(?:main|runtime|net/http|\\w+\\.\\w+/\\S+)\\.[\\w.()*]+$)`"
  force_flush_period: 1s

# These take whatever follows: Python's frames, whose exception may have any name, a Java crash without its frames yet, the
# source line that Node.js quotes above an error, and the first of java.util.logging's two lines. This step waits longer,
# because the first holds the last line back.
- type: recombine
  source_identifier: attributes._line.stream
  combine_field: body
  is_last_entry: |-
    body not matches `^(?:Traceback \(|Exception in thread ".*$|(?:/|file:|node:|\[eval)\S+:\d+(?:\n|$))` &&
    body not matches `^\w{3} \d\d, \d{4} [\d:]+ [AP]M \S+(?: \S+)?$` &&
    body not endsWith '^\n' &&
    trim(body) not endsWith 'another exception occurred:' && trim(body) not endsWith 'cause of the following exception:'
  force_flush_period: 3s

# A trace joins the warning or error straight before it, but no other line: a crash must not hide in an INFO
# record. Other lines therefore go on to `parse`, and leave an empty copy that ends the wait for a trace.
- type: add
  field: attributes._line.kind
  value: |-
    EXPR(let start = split(split(upper(body[:160]), 'INFO')[0], 'DEBUG')[0];
    body matches `\n\s` ? (body matches `^(?:Traceback \(|  \+ Exception Group |(?:[\w$]+\.)+[\w$]+(?::.*)?\n\s+at )` ? 'trace' : 'other') :
    body not startsWith '{' && (body matches `^(?:[WEF]\d{4} |Exception in thread )` ||
      any(['WARN', 'ERROR', 'SEVERE', 'FATAL', 'CRITICAL'], start contains #)) ? 'error' : 'other')
  output: [other_lines, traces]
- {id: other_lines, type: filter, expr: attributes._line.kind != 'other', output: parse}
- {id: traces, type: add, if: attributes._line.kind == 'other', field: body, value: ""}
- type: recombine
  source_identifier: attributes._line.stream
  combine_field: body
  is_first_entry: attributes._line.kind != 'trace'
  max_batch_size: 2
  max_unmatched_batch_size: 1
  overwrite_with: newest
  force_flush_period: 3s
- {type: filter, expr: body == ''}
