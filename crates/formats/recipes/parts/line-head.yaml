# Puts the text that the parts `time` and `severity` read into `attributes._line.head`: the start of the line, which bounds
# their cost, or a JSON object's two fields as logfmt. The recipe removes `attributes._line` afterwards.
type: add
field: attributes._line.head
on_error: send_quiet
value: |-
  EXPR(let it = body startsWith '{' ? fromJSON(body) : nil;
  it == nil ? body[:512] :
  'time=' + toJSON(it.time ?? it.timestamp ?? it.ts ?? it['@timestamp'] ?? it['@t'] ?? it.asctime ?? it.datetime) +
  ' level=' + toJSON(it.levelname ?? it.level_name ?? it.level ?? it.severity ?? it.lvl ?? it['log.level'] ?? it['@l']))
