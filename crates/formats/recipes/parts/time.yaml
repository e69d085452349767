# Sets the record's time from `attributes._line.head`. It needs the question `timezone`.
#
# Only a level, numbers, logfmt pairs or an access log's client may precede the time, so a date within a message is not taken.
- type: regex_parser
  parse_from: attributes._line.head
  parse_to: attributes._line
  on_error: send_quiet
  regex: "^(?:[^a-z\\s]+\\s+|\\[\\w+\\] ?|[\\w.]+=(?:\"(?:[^\"\\\\]|\\\\.)*\"|[^\"\\s]*) |\\S+ - \\S+ )*?\
    (?:(?:time|timestamp|ts|t)=\"?(?P<epoch>1\\d{9})\\.?(?P<fraction>\\d*)|\
    (?:(?:time|timestamp|ts|t)=\"?|[\\[(<])?(?:[A-Z][a-z]{2},? )?\
    (?:(?P<ymd>\\d{4}[-/]\\d\\d[-/]\\d\\d)|(?P<dmy>\\d\\d[-/ ][A-Z][a-z]{2}[-/ ]\\d{4})|\
    (?P<md>[A-Z][a-z]{2} [ \\d]?\\d)(?:, (?P<year>\\d{4}))?|[IWEF](?P<klog>\\d{4}))\
    [T :](?P<clock>\\d?\\d:\\d\\d:\\d\\d(?:[.,]\\d+)?)(?: (?P<half>[AP]M))?\
    (?: ?(?P<zone>Z|UTC|[A-Z]{2,3}T|[+-]\\d\\d(?::?\\d\\d)?)\\b)?(?: (?P<late_year>20\\d\\d)\\b)?)"

# Without a year it writes 0000, for which the time parser takes the current one. An abbreviation that is ambiguous, such as
# CST or IST, counts as no zone.
- type: add
  field: attributes._line.time
  if: attributes._line?.clock != nil
  on_error: send_quiet
  value: |-
    EXPR(let it = attributes._line;
    it.epoch != '' ? (date('1970-01-01') + duration(it.epoch + '.' + it.fraction + 's')).Format('2006-01-02 15:04:05.999999 -0700') :
    (it.ymd != '' ? replace(it.ymd, '/', '-') :
     it.dmy != '' ? date(it.dmy[:2] + it.dmy[3:6] + it.dmy[7:], '02Jan2006').Format('2006-01-02') :
     it.md != '' ? (it.year + it.late_year + '0000')[:4] + date(it.md, 'Jan _2').Format('-01-02') :
     '0000-' + it.klog[:2] + '-' + it.klog[2:]) + ' ' +
    (it.half == '' ? it.clock : date(it.clock + it.half, '3:04:05PM').Format('15:04:05.999999')) +
    (it.zone == '' ? '' : it.zone in ['Z', 'UTC', 'GMT'] ? ' +0000' : it.zone < 'A' ? ' ' + (replace(it.zone, ':', '') + '00')[:5] :
     {CET: ' +0100', CEST: ' +0200', EET: ' +0200', EEST: ' +0300', JST: ' +0900', EST: ' -0500', EDT: ' -0400',
      CDT: ' -0500', MST: ' -0700', MDT: ' -0600', PST: ' -0800', PDT: ' -0700'}[it.zone] ?? ''))
- type: time_parser
  if: (attributes._line?.time ?? '') matches ' [+-]'
  parse_from: attributes._line.time
  layout_type: gotime
  layout: "2006-01-02 15:04:05 -0700"
  on_error: send_quiet
- type: time_parser
  if: attributes._line?.time != nil && timestamp.IsZero()
  parse_from: attributes._line.time
  layout_type: gotime
  layout: "2006-01-02 15:04:05"
  location: "{{timezone}}"
  on_error: send_quiet
