# What `muster add kubernetes-logs --set skip_container=collector` writes. It skips the chart's own containers,
# because a gateway's debug exporter logs a line for each batch.
receivers:
  file_log/pods:
    exclude:
      - "/var/log/pods/*_${env:K8S_POD_NAME:-}_*/*/*"
      - "/var/log/pods/*_${env:OTEL_K8S_POD_NAME:-}_*/*/*"
      - "/var/log/pods/*_${env:POD_NAME:-}_*/*/*"
      - "/var/log/pods/*_${env:HOSTNAME:-}_*/*/*"
      - "/var/log/pods/*/collector/*"
    include: ["/var/log/pods/*_*/*/*.log", "/var/log/pods/*_*/*/*.log.????????-??????"]
    include_file_path: true
    operators:
      - on_error: send_quiet
        type: container
      - expr: "'${env:MUSTER_POD_LOGS_SINCE:-}' != '' && !timestamp.IsZero() && timestamp.Unix() + 10 < date('${env:MUSTER_POD_LOGS_SINCE:-}', '2006-01-02T15:04:05Z07:00').Unix()"
        id: before_first_pod
        type: filter
      - field: "resource[\"k8s.pod.name\"]"
        if: "resource['k8s.pod.name'] == nil"
        on_error: send_quiet
        type: add
        value: "EXPR(split(split(attributes['log.file.path'], '/')[-3], '_')[1])"
      - field: "resource[\"service.name\"]"
        on_error: send_quiet
        type: add
        value: "EXPR(split(attributes['log.file.path'], '/')[-2])"
      - field: attributes._line.stream
        type: add
        value: "EXPR(attributes['log.file.path'] + (attributes['log.iostream'] ?? ''))"
      - combine_field: body
        combine_with: ""
        if: "attributes.logtag == nil && attributes['log.iostream'] != nil"
        is_last_entry: "body endsWith '\\n' || len(body) < 4096"
        source_identifier: attributes._line.stream
        type: recombine
      - field: body
        if: "body endsWith '\\n'"
        type: add
        value: "EXPR(trimSuffix(body[:-1], '\\r'))"
      - field: body
        on_error: send_quiet
        regex: "\\x1b\\[[0-?]*[ -/]*[@-~]|[\\x00\\x{feff}]"
        type: regex_replace
      - combine_field: body
        force_flush_period: "1s"
        is_first_entry: "body startsWith '  + Exception Group ' || body not matches `^(?:\\t|  |$|Caused by: | ---> |--- End of |During handling of the above |The above exception was |Stack \\(most |Require stack:|- /|Emitted 'error' event |Node\\.js v\\d| ?\\^+$|[\\]})]+$|goroutine \\d+ .*:$|created by |\\[signal |runtime stack:|exit status \\d+$|(?:panic|[\\w./-]+\\.[\\w.()*\\[\\]]+)\\([^a-z]*(?:0x.*)?\\)$|(?:main|runtime|net/http|\\w+\\.\\w+/\\S+)\\.[\\w.()*]+$)`"
        source_identifier: attributes._line.stream
        type: recombine
      - combine_field: body
        force_flush_period: "3s"
        is_last_entry: |-
          body not matches `^(?:Traceback \(|Exception in thread ".*$|(?:/|file:|node:|\[eval)\S+:\d+(?:\n|$))` &&
          body not matches `^\w{3} \d\d, \d{4} [\d:]+ [AP]M \S+(?: \S+)?$` &&
          body not endsWith '^\n' &&
          trim(body) not endsWith 'another exception occurred:' && trim(body) not endsWith 'cause of the following exception:'
        source_identifier: attributes._line.stream
        type: recombine
      - field: attributes._line.kind
        output: [other_lines, traces]
        type: add
        value: |-
          EXPR(let start = split(split(upper(body[:160]), 'INFO')[0], 'DEBUG')[0];
          body matches `\n\s` ? (body matches `^(?:Traceback \(|  \+ Exception Group |(?:[\w$]+\.)+[\w$]+(?::.*)?\n\s+at )` ? 'trace' : 'other') :
          body not startsWith '{' && (body matches `^(?:[WEF]\d{4} |Exception in thread )` ||
            any(['WARN', 'ERROR', 'SEVERE', 'FATAL', 'CRITICAL'], start contains #)) ? 'error' : 'other')
      - expr: "attributes._line.kind != 'other'"
        id: other_lines
        output: parse
        type: filter
      - field: body
        id: traces
        if: "attributes._line.kind == 'other'"
        type: add
        value: ""
      - combine_field: body
        force_flush_period: "3s"
        is_first_entry: "attributes._line.kind != 'trace'"
        max_batch_size: 2
        max_unmatched_batch_size: 1
        overwrite_with: newest
        source_identifier: attributes._line.stream
        type: recombine
      - expr: "body == ''"
        type: filter
      - field: attributes._line.head
        id: parse
        on_error: send_quiet
        type: add
        value: |-
          EXPR(let it = body startsWith '{' ? fromJSON(body) : nil;
          it == nil ? body[:512] :
          'time=' + toJSON(it.time ?? it.timestamp ?? it.ts ?? it['@timestamp'] ?? it['@t'] ?? it.asctime ?? it.datetime) +
          ' level=' + toJSON(it.levelname ?? it.level_name ?? it.level ?? it.severity ?? it.lvl ?? it['log.level'] ?? it['@l']))
      - if: "attributes._line?.head != nil"
        on_error: send_quiet
        parse_from: attributes._line.head
        parse_to: attributes._line
        regex: "^(?:(?P<klog_level>[IWEF])\\d{4} \\d\\d:| *(?P<header>(?:\\[[^\\]\\n]*\\]:?[ \\t]*|[-|:][ \\t]*|\\w{3} \\d\\d, .*\\n|(?:(?:[A-Z][a-z]{2},? +){0,2}[\\[(+#]?\\d\\S*(?: (?:UTC|[A-Z]{2,3}T|[AP]M)\\]?)?|[A-Z],|\\w+\\.[\\w.]+:?|[\\w.-]+ +[-|]|\\S+ \\S+\\[\\d+\\]:|[\\w.]+=(?:\"(?:[^\"\\\\]|\\\\.)*\"|[^\"\\s]*))[ \\t]+)*?)(?:(?:level|lvl|severity)=\"?(?P<field>\\w+)|[\\[<(] *(?P<capitals>TRACE|DEBUG|INFO|WARN(?:ING)?|ERROR|CRITICAL|FATAL)\\s|(?:[\\[<(](?:\\w+:)? *|\\w+\\.)(?P<enclosed>(?i:trace|debug|verbose|fine(?:r|st)?|info(?:rmation)?|not(?:ic)?e|warn(?:ing)?|err(?:or)?|severe|crit(?:ical)?|alert|emerg|fatal(?: error)?|panic|fail|trc|dbu?g|inf|wrn|ftl))(?: *[\\]>)]|:\\s)|(?P<word>(?i:trace|debug|verbose|fine(?:r|st)?|info(?:rmation)?|not(?:ic)?e|warn(?:ing)?|err(?:or)?|severe|crit(?:ical)?|alert|emerg|fatal(?: error)?|panic|fail|trc|dbu?g|inf|wrn|ftl))(?:(?P<mark> *[\\]>):|\\[]|\\t)|[\\s/]|$)))?"
        type: regex_parser
      - field: attributes._line.level
        if: "attributes._line?.word != nil"
        type: add
        value: |-
          EXPR(let it = attributes._line;
          let level = it.klog_level + it.field + it.capitals + it.enclosed +
            (it.mark != '' || it.word == upper(it.word) || it.word == lower(it.word) && it.header matches `:\d\d\S* +$` ? it.word : '');
          level == 'null' || level >= '0' && level <= '9' && len(level) == 1 ? '' : level == '' && body contains '\n' && body matches `\n(\s+at |[ |]+File "|goroutine \d)` ? 'error' : level)
      - if: "(attributes._line?.level ?? '') != ''"
        mapping:
          debug: [dbg, dbug, fine, verbose, 20]
          error: [e, severe, fail, dpanic, 50]
          error2: crit
          error3: alert
          fatal: [f, ftl, critical, emerg, emergency, panic, "fatal error", 60]
          info: [i, inf, information, note, 30]
          info2: notice
          trace: [trc, finer, finest, 10]
          warn: [w, wrn, 40]
        overwrite_text: true
        parse_from: attributes._line.level
        type: severity_parser
      - field: attributes._line
        if: "attributes._line != nil"
        type: remove
    preserve_trailing_whitespaces: true
    start_at: "${env:MUSTER_POD_LOGS_START_AT:-end}"
service:
  pipelines:
    logs/pods:
      receivers: [file_log/pods]
