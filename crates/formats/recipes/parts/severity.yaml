# Sets the record's severity from `attributes._line.head`.
#
# Only the fields of a header may precede the level: brackets, numbers and dates, separators, a logger's name and logfmt
# pairs. The first ordinary word ends the search, so a word within a message is not taken. Nor is a part of a field, as in
# `shop.trace` or `[trace 4bf92f]`.
- type: regex_parser
  if: attributes._line?.head != nil
  parse_from: attributes._line.head
  parse_to: attributes._line
  on_error: send_quiet
  regex: "^(?:(?P<klog_level>[IWEF])\\d{4} \\d\\d:| *(?P<header>(?:\\[[^\\]\\n]*\\]:?[ \\t]*|[-|:][ \\t]*|\\w{3} \\d\\d, .*\\n|\
    (?:(?:[A-Z][a-z]{2},? +){0,2}[\\[(+#]?\\d\\S*(?: (?:UTC|[A-Z]{2,3}T|[AP]M)\\]?)?|[A-Z],|\\w+\\.[\\w.]+:?|[\\w.-]+ +[-|]|\
    \\S+ \\S+\\[\\d+\\]:|[\\w.]+=(?:\"(?:[^\"\\\\]|\\\\.)*\"|[^\"\\s]*))[ \\t]+)*?)\
    (?:(?:level|lvl|severity)=\"?(?P<field>\\w+)|[\\[<(] *(?P<capitals>TRACE|DEBUG|INFO|WARN(?:ING)?|ERROR|CRITICAL|FATAL)\\s|\
    (?:[\\[<(](?:\\w+:)? *|\\w+\\.)(?P<enclosed>(?i:trace|debug|verbose|fine(?:r|st)?|info(?:rmation)?|not(?:ic)?e|warn(?:ing)?|err(?:or)?|severe|\
    crit(?:ical)?|alert|emerg|fatal(?: error)?|panic|fail|trc|dbu?g|inf|wrn|ftl))(?: *[\\]>)]|:\\s)|\
    (?P<word>(?i:trace|debug|verbose|fine(?:r|st)?|info(?:rmation)?|not(?:ic)?e|warn(?:ing)?|err(?:or)?|severe|\
    crit(?:ical)?|alert|emerg|fatal(?: error)?|panic|fail|trc|dbu?g|inf|wrn|ftl))\
    (?:(?P<mark> *[\\]>):|\\[]|\\t)|[\\s/]|$)))?"

# "Debug mode is on" has no level: a word needs capitals, a mark after it, or lower case straight after a time. A stack trace
# without a level is an error. One digit is no level, because 3 is an error in syslog's scale and a trace in OpenTelemetry's.
- type: add
  field: attributes._line.level
  if: attributes._line?.word != nil
  value: |-
    EXPR(let it = attributes._line;
    let level = it.klog_level + it.field + it.capitals + it.enclosed +
      (it.mark != '' || it.word == upper(it.word) || it.word == lower(it.word) && it.header matches `:\d\d\S* +$` ? it.word : '');
    level == 'null' || level >= '0' && level <= '9' && len(level) == 1 ? '' : level == '' && body contains '\n' && body matches `\n(\s+at |[ |]+File "|goroutine \d)` ? 'error' : level)
- type: severity_parser
  if: (attributes._line?.level ?? '') != ''
  parse_from: attributes._line.level
  overwrite_text: true
  mapping:
    trace: [trc, finer, finest, 10]
    debug: [dbg, dbug, fine, verbose, 20]
    info: [i, inf, information, note, 30]
    info2: notice
    warn: [w, wrn, 40]
    error: [e, severe, fail, dpanic, 50]
    error2: crit
    error3: alert
    fatal: [f, ftl, critical, emerg, emergency, panic, fatal error, 60]
