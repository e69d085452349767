# Joins the lines of each stack trace in an `attributes._line.stream`, but not the trace and the message before it.
#
# A recombine operator looks at one line and never at its neighbour, so this takes two steps.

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
