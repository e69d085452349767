apiVersion: muster/v1
kind: Overlay
metadata:
  name: pii
spec:
  config: |
    # A role that replaces local files gets only the statements of its own signals.
    connectors:
      forward/muster.count.dade8297: {}
      forward/muster.count.dade8297.matches: {}
    exporters:
      nop/muster.count.dade8297: {}
    processors:
      filter/muster.count.dade8297.0.email:
        error_mode: silent
        log_conditions:
          -
            conditions:
              - "not IsMatch(Concat([log.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<0>\")"
            context: log
        metric_conditions:
          -
            conditions:
              - "not IsMatch(Concat([datapoint.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<0>\")"
            context: datapoint
        trace_conditions:
          -
            conditions:
              - "not IsMatch(Concat([span.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<0>\")"
            context: span
      filter/muster.count.dade8297.1.card:
        error_mode: silent
        log_conditions:
          -
            conditions:
              - "not IsMatch(Concat([log.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<1>\")"
            context: log
        metric_conditions:
          -
            conditions:
              - "not IsMatch(Concat([datapoint.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<1>\")"
            context: datapoint
        trace_conditions:
          -
            conditions:
              - "not IsMatch(Concat([span.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<1>\")"
            context: span
      filter/muster.count.dade8297.2.token:
        error_mode: silent
        log_conditions:
          -
            conditions:
              - "not IsMatch(Concat([log.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<2>\")"
            context: log
        metric_conditions:
          -
            conditions:
              - "not IsMatch(Concat([datapoint.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<2>\")"
            context: datapoint
        trace_conditions:
          -
            conditions:
              - "not IsMatch(Concat([span.attributes[\"muster.matches\"], scope.attributes[\"muster.matches\"]], \"\"), \"<2>\")"
            context: span
      filter/muster.count.dade8297.255.unreadable:
        error_mode: silent
        log_conditions:
          -
            conditions:
              - "not IsString(log.body) and Format(\"%T\", [log.body]) == \"[]uint8\" and log.attributes[\"muster.matches\"] == nil and scope.attributes[\"muster.matches\"] == nil"
            context: log
      filter/muster.count.dade8297.pii:
        error_mode: silent
        log_conditions:
          -
            conditions:
              - "log.attributes[\"muster.matches\"] == nil and scope.attributes[\"muster.matches\"] == nil"
            context: log
        metric_conditions:
          -
            conditions:
              - "datapoint.attributes[\"muster.matches\"] == nil and scope.attributes[\"muster.matches\"] == nil"
            context: datapoint
        trace_conditions:
          -
            conditions:
              - "span.attributes[\"muster.matches\"] == nil and scope.attributes[\"muster.matches\"] == nil"
            context: span
      transform/muster.count.dade8297:
        error_mode: silent
        log_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(scope.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(scope.cache[\"1\"][0])==true or IsValidLuhn(scope.cache[\"1\"][1])==true or IsValidLuhn(scope.cache[\"1\"][2])==true or IsValidLuhn(scope.cache[\"1\"][3])==true or scope.cache[\"1\"][4] > \"\""
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(scope.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
          -
            context: log
            statements:
              - "set(log.cache[\"text\"],Concat([log.severity_text,log.event_name,ToKeyValueString(log.attributes,\"\\f\",\"\\f\\f\"),log.body],\"\\f\\f\")) where IsString(log.body) or not IsMap(log.body)"
              - "set(log.cache[\"text\"],Concat([log.severity_text,log.event_name,ToKeyValueString(log.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(log.body,\"\\f\",\"\\f\\f\")],\"\\f\\f\")) where log.cache[\"text\"]==nil"
              - "set(log.cache[\"0\"],log.cache[\"text\"]) where IsMatch(log.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(log.cache[\"text\"],\"＠\")==true or IsMatch(log.cache[\"text\"],\"%(25)?40\")==true or IsMatch(log.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(log.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(log.cache[\"1\"],log.cache[\"text\"]) where (IsMatch(log.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(log.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(log.cache[\"2\"],log.cache[\"text\"]) where IsMatch(log.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(log.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(log.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(log.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(log.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(log.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(log.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(log.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(log.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(log.attributes[\"muster.suspect\"],log.cache) where Len(log.cache) > 1"
          -
            conditions:
              - "log.attributes[\"muster.suspect\"]!=nil"
            context: log
            statements:
              - "set(log.cache,log.attributes[\"muster.suspect\"])"
              - "delete_key(log.attributes,\"muster.suspect\")"
              - "replace_pattern(log.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(log.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(log.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(log.attributes[\"muster.matches\"],Concat([log.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(log.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(log.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(log.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(log.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(log.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(log.cache[\"1\"],\"-\",\" \")"
              - "set(log.cache[\"1\"],Split(log.cache[\"1\"],\"\\n\"))"
              - "set(log.attributes[\"muster.matches\"],Concat([log.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(log.cache[\"1\"][0])==true or IsValidLuhn(log.cache[\"1\"][1])==true or IsValidLuhn(log.cache[\"1\"][2])==true or IsValidLuhn(log.cache[\"1\"][3])==true or log.cache[\"1\"][4] > \"\""
              - "replace_pattern(log.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(log.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(log.attributes[\"muster.matches\"],Concat([log.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(log.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
        metric_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(scope.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(scope.cache[\"1\"][0])==true or IsValidLuhn(scope.cache[\"1\"][1])==true or IsValidLuhn(scope.cache[\"1\"][2])==true or IsValidLuhn(scope.cache[\"1\"][3])==true or scope.cache[\"1\"][4] > \"\""
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(scope.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
          -
            context: datapoint
            statements:
              - "set(datapoint.cache[\"text\"],Concat([metric.name,metric.description,metric.unit,ToKeyValueString(datapoint.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(metric.metadata,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(datapoint.cache[\"0\"],datapoint.cache[\"text\"]) where IsMatch(datapoint.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(datapoint.cache[\"text\"],\"＠\")==true or IsMatch(datapoint.cache[\"text\"],\"%(25)?40\")==true or IsMatch(datapoint.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(datapoint.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(datapoint.cache[\"1\"],datapoint.cache[\"text\"]) where (IsMatch(datapoint.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(datapoint.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(datapoint.cache[\"2\"],datapoint.cache[\"text\"]) where IsMatch(datapoint.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(datapoint.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(datapoint.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(datapoint.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(datapoint.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(datapoint.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(datapoint.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(datapoint.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(datapoint.attributes[\"muster.suspect\"],datapoint.cache) where Len(datapoint.cache) > 1"
          -
            conditions:
              - "datapoint.attributes[\"muster.suspect\"]!=nil"
            context: datapoint
            statements:
              - "set(datapoint.cache,datapoint.attributes[\"muster.suspect\"])"
              - "delete_key(datapoint.attributes,\"muster.suspect\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(datapoint.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(datapoint.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(datapoint.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"-\",\" \")"
              - "set(datapoint.cache[\"1\"],Split(datapoint.cache[\"1\"],\"\\n\"))"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(datapoint.cache[\"1\"][0])==true or IsValidLuhn(datapoint.cache[\"1\"][1])==true or IsValidLuhn(datapoint.cache[\"1\"][2])==true or IsValidLuhn(datapoint.cache[\"1\"][3])==true or datapoint.cache[\"1\"][4] > \"\""
              - "replace_pattern(datapoint.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(datapoint.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
          -
            context: exemplar
            statements:
              - "set(exemplar.cache[\"text\"],Concat([\"\",ToKeyValueString(exemplar.filtered_attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(exemplar.cache[\"0\"],exemplar.cache[\"text\"]) where IsMatch(exemplar.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(exemplar.cache[\"text\"],\"＠\")==true or IsMatch(exemplar.cache[\"text\"],\"%(25)?40\")==true or IsMatch(exemplar.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(exemplar.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(exemplar.cache[\"1\"],exemplar.cache[\"text\"]) where (IsMatch(exemplar.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(exemplar.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(exemplar.cache[\"2\"],exemplar.cache[\"text\"]) where IsMatch(exemplar.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(exemplar.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(exemplar.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(exemplar.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(exemplar.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(exemplar.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(exemplar.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(exemplar.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(exemplar.filtered_attributes[\"muster.suspect\"],exemplar.cache) where Len(exemplar.cache) > 1"
          -
            conditions:
              - "exemplar.filtered_attributes[\"muster.suspect\"]!=nil"
            context: exemplar
            statements:
              - "set(exemplar.cache,exemplar.filtered_attributes[\"muster.suspect\"])"
              - "delete_key(exemplar.filtered_attributes,\"muster.suspect\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(exemplar.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(exemplar.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(exemplar.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"-\",\" \")"
              - "set(exemplar.cache[\"1\"],Split(exemplar.cache[\"1\"],\"\\n\"))"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(exemplar.cache[\"1\"][0])==true or IsValidLuhn(exemplar.cache[\"1\"][1])==true or IsValidLuhn(exemplar.cache[\"1\"][2])==true or IsValidLuhn(exemplar.cache[\"1\"][3])==true or exemplar.cache[\"1\"][4] > \"\""
              - "replace_pattern(exemplar.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(datapoint.attributes[\"muster.matches\"],Concat([datapoint.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(exemplar.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
        trace_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(scope.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(scope.cache[\"1\"][0])==true or IsValidLuhn(scope.cache[\"1\"][1])==true or IsValidLuhn(scope.cache[\"1\"][2])==true or IsValidLuhn(scope.cache[\"1\"][3])==true or scope.cache[\"1\"][4] > \"\""
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(scope.attributes[\"muster.matches\"],Concat([scope.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(scope.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
          -
            context: span
            statements:
              - "set(span.cache[\"text\"],Concat([span.name,span.status.message,span.trace_state,ToKeyValueString(span.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(span.cache[\"0\"],span.cache[\"text\"]) where IsMatch(span.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(span.cache[\"text\"],\"＠\")==true or IsMatch(span.cache[\"text\"],\"%(25)?40\")==true or IsMatch(span.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(span.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(span.cache[\"1\"],span.cache[\"text\"]) where (IsMatch(span.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(span.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(span.cache[\"2\"],span.cache[\"text\"]) where IsMatch(span.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(span.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(span.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(span.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(span.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(span.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(span.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(span.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(span.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(span.attributes[\"muster.suspect\"],span.cache) where Len(span.cache) > 1"
          -
            conditions:
              - "span.attributes[\"muster.suspect\"]!=nil"
            context: span
            statements:
              - "set(span.cache,span.attributes[\"muster.suspect\"])"
              - "delete_key(span.attributes,\"muster.suspect\")"
              - "replace_pattern(span.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(span.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(span.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(span.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(span.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(span.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(span.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(span.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(span.cache[\"1\"],\"-\",\" \")"
              - "set(span.cache[\"1\"],Split(span.cache[\"1\"],\"\\n\"))"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(span.cache[\"1\"][0])==true or IsValidLuhn(span.cache[\"1\"][1])==true or IsValidLuhn(span.cache[\"1\"][2])==true or IsValidLuhn(span.cache[\"1\"][3])==true or span.cache[\"1\"][4] > \"\""
              - "replace_pattern(span.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(span.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(span.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
          -
            context: spanevent
            statements:
              - "set(spanevent.cache[\"text\"],Concat([spanevent.name,ToKeyValueString(spanevent.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(spanevent.cache[\"0\"],spanevent.cache[\"text\"]) where IsMatch(spanevent.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(spanevent.cache[\"text\"],\"＠\")==true or IsMatch(spanevent.cache[\"text\"],\"%(25)?40\")==true or IsMatch(spanevent.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(spanevent.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(spanevent.cache[\"1\"],spanevent.cache[\"text\"]) where (IsMatch(spanevent.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(spanevent.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(spanevent.cache[\"2\"],spanevent.cache[\"text\"]) where IsMatch(spanevent.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(spanevent.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(spanevent.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(spanevent.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(spanevent.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(spanevent.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(spanevent.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(spanevent.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(spanevent.attributes[\"muster.suspect\"],spanevent.cache) where Len(spanevent.cache) > 1"
          -
            conditions:
              - "spanevent.attributes[\"muster.suspect\"]!=nil"
            context: spanevent
            statements:
              - "set(spanevent.cache,spanevent.attributes[\"muster.suspect\"])"
              - "delete_key(spanevent.attributes,\"muster.suspect\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<0>\"],\"\")) where IsMatch(spanevent.cache[\"0\"],\"((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,}))\")==true"
              - "replace_pattern(spanevent.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(spanevent.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"-\",\" \")"
              - "set(spanevent.cache[\"1\"],Split(spanevent.cache[\"1\"],\"\\n\"))"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<1>\"],\"\")) where IsValidLuhn(spanevent.cache[\"1\"][0])==true or IsValidLuhn(spanevent.cache[\"1\"][1])==true or IsValidLuhn(spanevent.cache[\"1\"][2])==true or IsValidLuhn(spanevent.cache[\"1\"][3])==true or spanevent.cache[\"1\"][4] > \"\""
              - "replace_pattern(spanevent.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "set(span.attributes[\"muster.matches\"],Concat([span.attributes[\"muster.matches\"],\"<2>\"],\"\")) where IsMatch(spanevent.cache[\"2\"],\"(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,})\")==true"
      transform/pii:
        error_mode: silent
        log_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.cache[\"1\"][0],\"\") where IsValidLuhn(scope.cache[\"1\"][0])==false"
              - "set(scope.cache[\"1\"][1],\"\") where IsValidLuhn(scope.cache[\"1\"][1])==false"
              - "set(scope.cache[\"1\"][2],\"\") where IsValidLuhn(scope.cache[\"1\"][2])==false"
              - "set(scope.cache[\"1\"][3],\"\") where IsValidLuhn(scope.cache[\"1\"][3])==false"
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(scope.cache[\"list\"],Concat([scope.cache[\"0\"],scope.cache[\"1\"],scope.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(scope.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(scope.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(scope.cache[\"list\"],Format(\"%v\",[Sort(Split(scope.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(scope.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(scope.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(scope.cache[\"found\"],scope.cache[\"list\"]) where scope.cache[\"list\"]!=\"\""
              - "replace_pattern(scope.name,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.version,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.schema_url,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(resource.schema_url,scope.cache[\"found\"],\"****\")"
              - "set(scope.cache[\"scope.attributes\"],scope.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"scope.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"scope.attributes\"])"
              - "merge_maps(scope.attributes,scope.cache[\"scope.attributes\"],\"upsert\")"
              - "replace_all_patterns(scope.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
              - "set(scope.cache[\"resource.attributes\"],resource.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"resource.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"resource.attributes\"])"
              - "merge_maps(resource.attributes,scope.cache[\"resource.attributes\"],\"upsert\")"
              - "replace_all_patterns(resource.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
          -
            context: log
            statements:
              - "set(log.cache[\"text\"],Concat([log.severity_text,log.event_name,ToKeyValueString(log.attributes,\"\\f\",\"\\f\\f\"),log.body],\"\\f\\f\")) where IsString(log.body) or not IsMap(log.body)"
              - "set(log.cache[\"text\"],Concat([log.severity_text,log.event_name,ToKeyValueString(log.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(log.body,\"\\f\",\"\\f\\f\")],\"\\f\\f\")) where log.cache[\"text\"]==nil"
              - "set(log.cache[\"0\"],log.cache[\"text\"]) where IsMatch(log.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(log.cache[\"text\"],\"＠\")==true or IsMatch(log.cache[\"text\"],\"%(25)?40\")==true or IsMatch(log.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(log.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(log.cache[\"1\"],log.cache[\"text\"]) where (IsMatch(log.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(log.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(log.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(log.cache[\"2\"],log.cache[\"text\"]) where IsMatch(log.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(log.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(log.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(log.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(log.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(log.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(log.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(log.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(log.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(log.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(log.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(log.attributes[\"muster.suspect\"],log.cache) where Len(log.cache) > 1"
          -
            conditions:
              - "log.attributes[\"muster.suspect\"]!=nil"
            context: log
            statements:
              - "set(log.cache,log.attributes[\"muster.suspect\"])"
              - "delete_key(log.attributes,\"muster.suspect\")"
              - "replace_pattern(log.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(log.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(log.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(log.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(log.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(log.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(log.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(log.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(log.cache[\"1\"],\"-\",\" \")"
              - "set(log.cache[\"1\"],Split(log.cache[\"1\"],\"\\n\"))"
              - "set(log.cache[\"1\"][0],\"\") where IsValidLuhn(log.cache[\"1\"][0])==false"
              - "set(log.cache[\"1\"][1],\"\") where IsValidLuhn(log.cache[\"1\"][1])==false"
              - "set(log.cache[\"1\"][2],\"\") where IsValidLuhn(log.cache[\"1\"][2])==false"
              - "set(log.cache[\"1\"][3],\"\") where IsValidLuhn(log.cache[\"1\"][3])==false"
              - "replace_pattern(log.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(log.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(log.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(log.cache[\"list\"],Concat([log.cache[\"0\"],log.cache[\"1\"],log.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(log.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(log.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(log.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(log.cache[\"list\"],Format(\"%v\",[Sort(Split(log.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(log.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(log.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(log.cache[\"found\"],log.cache[\"list\"]) where log.cache[\"list\"]!=\"\""
              - "replace_pattern(log.severity_text,log.cache[\"found\"],\"****\")"
              - "replace_pattern(log.event_name,log.cache[\"found\"],\"****\")"
              - "set(log.cache[\"log.attributes\"],log.attributes)"
              - "set(log.cache[\"names\"],ToKeyValueString(log.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(log.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[log.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(log.cache[\"log.attributes\"],Format(\"^$$%s\",[log.cache[\"names\"]]))"
              - "stringify_all(log.cache[\"log.attributes\"])"
              - "merge_maps(log.attributes,log.cache[\"log.attributes\"],\"upsert\")"
              - "replace_all_patterns(log.attributes,\"value\",log.cache[\"found\"],\"****\")"
              - "replace_all_patterns(log.attributes,\"key\",log.cache[\"found\"],\"****\")"
              - "replace_all_patterns(log.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where log.cache[\"found\"]!=nil and log.cache[\"1\"]!=nil"
              - "set(log.cache[\"log.body\"],log.body)"
              - "set(log.cache[\"names\"],ToKeyValueString(log.body,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(log.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[log.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(log.cache[\"log.body\"],Format(\"^$$%s\",[log.cache[\"names\"]]))"
              - "stringify_all(log.cache[\"log.body\"])"
              - "merge_maps(log.body,log.cache[\"log.body\"],\"upsert\")"
              - "replace_all_patterns(log.body,\"value\",log.cache[\"found\"],\"****\")"
              - "replace_all_patterns(log.body,\"key\",log.cache[\"found\"],\"****\")"
              - "replace_all_patterns(log.body,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where log.cache[\"found\"]!=nil and log.cache[\"1\"]!=nil"
              - "set(log.body,String(log.body)) where (IsList(log.body) or IsInt(log.body) or IsDouble(log.body)) and IsMatch(log.body,log.cache[\"found\"])"
              - "set(log.cache[\"json\"],true) where log.cache[\"found\"]!=nil and log.cache[\"1\"]!=nil and ParseJSON(log.body)!=nil"
              - "replace_pattern(log.body,log.cache[\"found\"],\"****\")"
              - "replace_pattern(log.body,\"(?s)((?:[^\\\"]|\\\"(?:[^\\\"\\\\\\\\]|\\\\\\\\.)*\\\")*?)(?:-?[\\\\d.]*\\\\*{4}[\\\\d.]*|$$)\",\"$$1 null\") where log.cache[\"json\"]==true"
              - "replace_pattern(log.body,\" null$$\",\"\") where log.cache[\"json\"]==true"
        metric_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.cache[\"1\"][0],\"\") where IsValidLuhn(scope.cache[\"1\"][0])==false"
              - "set(scope.cache[\"1\"][1],\"\") where IsValidLuhn(scope.cache[\"1\"][1])==false"
              - "set(scope.cache[\"1\"][2],\"\") where IsValidLuhn(scope.cache[\"1\"][2])==false"
              - "set(scope.cache[\"1\"][3],\"\") where IsValidLuhn(scope.cache[\"1\"][3])==false"
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(scope.cache[\"list\"],Concat([scope.cache[\"0\"],scope.cache[\"1\"],scope.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(scope.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(scope.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(scope.cache[\"list\"],Format(\"%v\",[Sort(Split(scope.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(scope.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(scope.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(scope.cache[\"found\"],scope.cache[\"list\"]) where scope.cache[\"list\"]!=\"\""
              - "replace_pattern(scope.name,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.version,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.schema_url,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(resource.schema_url,scope.cache[\"found\"],\"****\")"
              - "set(scope.cache[\"scope.attributes\"],scope.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"scope.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"scope.attributes\"])"
              - "merge_maps(scope.attributes,scope.cache[\"scope.attributes\"],\"upsert\")"
              - "replace_all_patterns(scope.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
              - "set(scope.cache[\"resource.attributes\"],resource.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"resource.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"resource.attributes\"])"
              - "merge_maps(resource.attributes,scope.cache[\"resource.attributes\"],\"upsert\")"
              - "replace_all_patterns(resource.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
          -
            context: datapoint
            statements:
              - "set(datapoint.cache[\"text\"],Concat([metric.name,metric.description,metric.unit,ToKeyValueString(datapoint.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(metric.metadata,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(datapoint.cache[\"0\"],datapoint.cache[\"text\"]) where IsMatch(datapoint.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(datapoint.cache[\"text\"],\"＠\")==true or IsMatch(datapoint.cache[\"text\"],\"%(25)?40\")==true or IsMatch(datapoint.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(datapoint.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(datapoint.cache[\"1\"],datapoint.cache[\"text\"]) where (IsMatch(datapoint.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(datapoint.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(datapoint.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(datapoint.cache[\"2\"],datapoint.cache[\"text\"]) where IsMatch(datapoint.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(datapoint.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(datapoint.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(datapoint.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(datapoint.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(datapoint.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(datapoint.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(datapoint.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(datapoint.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(datapoint.attributes[\"muster.suspect\"],datapoint.cache) where Len(datapoint.cache) > 1"
          -
            conditions:
              - "datapoint.attributes[\"muster.suspect\"]!=nil"
            context: datapoint
            statements:
              - "set(datapoint.cache,datapoint.attributes[\"muster.suspect\"])"
              - "delete_key(datapoint.attributes,\"muster.suspect\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(datapoint.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(datapoint.cache[\"1\"],\"-\",\" \")"
              - "set(datapoint.cache[\"1\"],Split(datapoint.cache[\"1\"],\"\\n\"))"
              - "set(datapoint.cache[\"1\"][0],\"\") where IsValidLuhn(datapoint.cache[\"1\"][0])==false"
              - "set(datapoint.cache[\"1\"][1],\"\") where IsValidLuhn(datapoint.cache[\"1\"][1])==false"
              - "set(datapoint.cache[\"1\"][2],\"\") where IsValidLuhn(datapoint.cache[\"1\"][2])==false"
              - "set(datapoint.cache[\"1\"][3],\"\") where IsValidLuhn(datapoint.cache[\"1\"][3])==false"
              - "replace_pattern(datapoint.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(datapoint.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(datapoint.cache[\"list\"],Concat([datapoint.cache[\"0\"],datapoint.cache[\"1\"],datapoint.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(datapoint.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(datapoint.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(datapoint.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(datapoint.cache[\"list\"],Format(\"%v\",[Sort(Split(datapoint.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(datapoint.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(datapoint.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(datapoint.cache[\"found\"],datapoint.cache[\"list\"]) where datapoint.cache[\"list\"]!=\"\""
              - "replace_pattern(metric.name,datapoint.cache[\"found\"],\"****\")"
              - "replace_pattern(metric.description,datapoint.cache[\"found\"],\"****\")"
              - "replace_pattern(metric.unit,datapoint.cache[\"found\"],\"****\")"
              - "set(datapoint.cache[\"datapoint.attributes\"],datapoint.attributes)"
              - "set(datapoint.cache[\"names\"],ToKeyValueString(datapoint.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(datapoint.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[datapoint.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(datapoint.cache[\"datapoint.attributes\"],Format(\"^$$%s\",[datapoint.cache[\"names\"]]))"
              - "stringify_all(datapoint.cache[\"datapoint.attributes\"])"
              - "merge_maps(datapoint.attributes,datapoint.cache[\"datapoint.attributes\"],\"upsert\")"
              - "replace_all_patterns(datapoint.attributes,\"value\",datapoint.cache[\"found\"],\"****\")"
              - "replace_all_patterns(datapoint.attributes,\"key\",datapoint.cache[\"found\"],\"****\")"
              - "replace_all_patterns(datapoint.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where datapoint.cache[\"found\"]!=nil and datapoint.cache[\"1\"]!=nil"
              - "set(datapoint.cache[\"metric.metadata\"],metric.metadata)"
              - "set(datapoint.cache[\"names\"],ToKeyValueString(metric.metadata,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(datapoint.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[datapoint.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(datapoint.cache[\"metric.metadata\"],Format(\"^$$%s\",[datapoint.cache[\"names\"]]))"
              - "stringify_all(datapoint.cache[\"metric.metadata\"])"
              - "merge_maps(metric.metadata,datapoint.cache[\"metric.metadata\"],\"upsert\")"
              - "replace_all_patterns(metric.metadata,\"value\",datapoint.cache[\"found\"],\"****\")"
              - "replace_all_patterns(metric.metadata,\"key\",datapoint.cache[\"found\"],\"****\")"
              - "replace_all_patterns(metric.metadata,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where datapoint.cache[\"found\"]!=nil and datapoint.cache[\"1\"]!=nil"
          -
            context: exemplar
            statements:
              - "set(exemplar.cache[\"text\"],Concat([\"\",ToKeyValueString(exemplar.filtered_attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(exemplar.cache[\"0\"],exemplar.cache[\"text\"]) where IsMatch(exemplar.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(exemplar.cache[\"text\"],\"＠\")==true or IsMatch(exemplar.cache[\"text\"],\"%(25)?40\")==true or IsMatch(exemplar.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(exemplar.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(exemplar.cache[\"1\"],exemplar.cache[\"text\"]) where (IsMatch(exemplar.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(exemplar.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(exemplar.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(exemplar.cache[\"2\"],exemplar.cache[\"text\"]) where IsMatch(exemplar.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(exemplar.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(exemplar.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(exemplar.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(exemplar.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(exemplar.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(exemplar.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(exemplar.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(exemplar.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(exemplar.filtered_attributes[\"muster.suspect\"],exemplar.cache) where Len(exemplar.cache) > 1"
          -
            conditions:
              - "exemplar.filtered_attributes[\"muster.suspect\"]!=nil"
            context: exemplar
            statements:
              - "set(exemplar.cache,exemplar.filtered_attributes[\"muster.suspect\"])"
              - "delete_key(exemplar.filtered_attributes,\"muster.suspect\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(exemplar.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(exemplar.cache[\"1\"],\"-\",\" \")"
              - "set(exemplar.cache[\"1\"],Split(exemplar.cache[\"1\"],\"\\n\"))"
              - "set(exemplar.cache[\"1\"][0],\"\") where IsValidLuhn(exemplar.cache[\"1\"][0])==false"
              - "set(exemplar.cache[\"1\"][1],\"\") where IsValidLuhn(exemplar.cache[\"1\"][1])==false"
              - "set(exemplar.cache[\"1\"][2],\"\") where IsValidLuhn(exemplar.cache[\"1\"][2])==false"
              - "set(exemplar.cache[\"1\"][3],\"\") where IsValidLuhn(exemplar.cache[\"1\"][3])==false"
              - "replace_pattern(exemplar.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(exemplar.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(exemplar.cache[\"list\"],Concat([exemplar.cache[\"0\"],exemplar.cache[\"1\"],exemplar.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(exemplar.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(exemplar.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(exemplar.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(exemplar.cache[\"list\"],Format(\"%v\",[Sort(Split(exemplar.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(exemplar.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(exemplar.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(exemplar.cache[\"found\"],exemplar.cache[\"list\"]) where exemplar.cache[\"list\"]!=\"\""
              - "set(exemplar.cache[\"exemplar.filtered_attributes\"],exemplar.filtered_attributes)"
              - "set(exemplar.cache[\"names\"],ToKeyValueString(exemplar.filtered_attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(exemplar.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[exemplar.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(exemplar.cache[\"exemplar.filtered_attributes\"],Format(\"^$$%s\",[exemplar.cache[\"names\"]]))"
              - "stringify_all(exemplar.cache[\"exemplar.filtered_attributes\"])"
              - "merge_maps(exemplar.filtered_attributes,exemplar.cache[\"exemplar.filtered_attributes\"],\"upsert\")"
              - "replace_all_patterns(exemplar.filtered_attributes,\"value\",exemplar.cache[\"found\"],\"****\")"
              - "replace_all_patterns(exemplar.filtered_attributes,\"key\",exemplar.cache[\"found\"],\"****\")"
              - "replace_all_patterns(exemplar.filtered_attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where exemplar.cache[\"found\"]!=nil and exemplar.cache[\"1\"]!=nil"
        trace_statements:
          -
            context: scope
            statements:
              - "set(scope.cache[\"text\"],Concat([scope.name,scope.version,scope.schema_url,resource.schema_url,ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"),ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(scope.cache[\"0\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(scope.cache[\"text\"],\"＠\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?40\")==true or IsMatch(scope.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(scope.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(scope.cache[\"1\"],scope.cache[\"text\"]) where (IsMatch(scope.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(scope.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(scope.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(scope.cache[\"2\"],scope.cache[\"text\"]) where IsMatch(scope.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(scope.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(scope.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(scope.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(scope.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(scope.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(scope.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(scope.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(scope.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(scope.attributes[\"muster.suspect\"],scope.cache) where Len(scope.cache) > 1"
          -
            conditions:
              - "scope.attributes[\"muster.suspect\"]!=nil"
            context: scope
            statements:
              - "set(scope.cache,scope.attributes[\"muster.suspect\"])"
              - "delete_key(scope.attributes,\"muster.suspect\")"
              - "replace_pattern(scope.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(scope.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(scope.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(scope.cache[\"1\"],\"-\",\" \")"
              - "set(scope.cache[\"1\"],Split(scope.cache[\"1\"],\"\\n\"))"
              - "set(scope.cache[\"1\"][0],\"\") where IsValidLuhn(scope.cache[\"1\"][0])==false"
              - "set(scope.cache[\"1\"][1],\"\") where IsValidLuhn(scope.cache[\"1\"][1])==false"
              - "set(scope.cache[\"1\"][2],\"\") where IsValidLuhn(scope.cache[\"1\"][2])==false"
              - "set(scope.cache[\"1\"][3],\"\") where IsValidLuhn(scope.cache[\"1\"][3])==false"
              - "replace_pattern(scope.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(scope.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(scope.cache[\"list\"],Concat([scope.cache[\"0\"],scope.cache[\"1\"],scope.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(scope.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(scope.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(scope.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(scope.cache[\"list\"],Format(\"%v\",[Sort(Split(scope.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(scope.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(scope.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(scope.cache[\"found\"],scope.cache[\"list\"]) where scope.cache[\"list\"]!=\"\""
              - "replace_pattern(scope.name,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.version,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(scope.schema_url,scope.cache[\"found\"],\"****\")"
              - "replace_pattern(resource.schema_url,scope.cache[\"found\"],\"****\")"
              - "set(scope.cache[\"scope.attributes\"],scope.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(scope.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"scope.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"scope.attributes\"])"
              - "merge_maps(scope.attributes,scope.cache[\"scope.attributes\"],\"upsert\")"
              - "replace_all_patterns(scope.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(scope.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
              - "set(scope.cache[\"resource.attributes\"],resource.attributes)"
              - "set(scope.cache[\"names\"],ToKeyValueString(resource.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(scope.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[scope.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(scope.cache[\"resource.attributes\"],Format(\"^$$%s\",[scope.cache[\"names\"]]))"
              - "stringify_all(scope.cache[\"resource.attributes\"])"
              - "merge_maps(resource.attributes,scope.cache[\"resource.attributes\"],\"upsert\")"
              - "replace_all_patterns(resource.attributes,\"value\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"key\",scope.cache[\"found\"],\"****\")"
              - "replace_all_patterns(resource.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where scope.cache[\"found\"]!=nil and scope.cache[\"1\"]!=nil"
          -
            context: span
            statements:
              - "set(span.cache[\"text\"],Concat([span.name,span.status.message,span.trace_state,ToKeyValueString(span.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(span.cache[\"0\"],span.cache[\"text\"]) where IsMatch(span.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(span.cache[\"text\"],\"＠\")==true or IsMatch(span.cache[\"text\"],\"%(25)?40\")==true or IsMatch(span.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(span.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(span.cache[\"1\"],span.cache[\"text\"]) where (IsMatch(span.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(span.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(span.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(span.cache[\"2\"],span.cache[\"text\"]) where IsMatch(span.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(span.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(span.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(span.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(span.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(span.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(span.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(span.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(span.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(span.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(span.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(span.attributes[\"muster.suspect\"],span.cache) where Len(span.cache) > 1"
          -
            conditions:
              - "span.attributes[\"muster.suspect\"]!=nil"
            context: span
            statements:
              - "set(span.cache,span.attributes[\"muster.suspect\"])"
              - "delete_key(span.attributes,\"muster.suspect\")"
              - "replace_pattern(span.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(span.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(span.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(span.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(span.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(span.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(span.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(span.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(span.cache[\"1\"],\"-\",\" \")"
              - "set(span.cache[\"1\"],Split(span.cache[\"1\"],\"\\n\"))"
              - "set(span.cache[\"1\"][0],\"\") where IsValidLuhn(span.cache[\"1\"][0])==false"
              - "set(span.cache[\"1\"][1],\"\") where IsValidLuhn(span.cache[\"1\"][1])==false"
              - "set(span.cache[\"1\"][2],\"\") where IsValidLuhn(span.cache[\"1\"][2])==false"
              - "set(span.cache[\"1\"][3],\"\") where IsValidLuhn(span.cache[\"1\"][3])==false"
              - "replace_pattern(span.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(span.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(span.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(span.cache[\"list\"],Concat([span.cache[\"0\"],span.cache[\"1\"],span.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(span.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(span.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(span.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(span.cache[\"list\"],Format(\"%v\",[Sort(Split(span.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(span.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(span.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(span.cache[\"found\"],span.cache[\"list\"]) where span.cache[\"list\"]!=\"\""
              - "replace_pattern(span.name,span.cache[\"found\"],\"****\")"
              - "replace_pattern(span.status.message,span.cache[\"found\"],\"****\")"
              - "replace_pattern(span.trace_state,span.cache[\"found\"],\"****\")"
              - "set(span.cache[\"span.attributes\"],span.attributes)"
              - "set(span.cache[\"names\"],ToKeyValueString(span.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(span.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[span.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(span.cache[\"span.attributes\"],Format(\"^$$%s\",[span.cache[\"names\"]]))"
              - "stringify_all(span.cache[\"span.attributes\"])"
              - "merge_maps(span.attributes,span.cache[\"span.attributes\"],\"upsert\")"
              - "replace_all_patterns(span.attributes,\"value\",span.cache[\"found\"],\"****\")"
              - "replace_all_patterns(span.attributes,\"key\",span.cache[\"found\"],\"****\")"
              - "replace_all_patterns(span.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where span.cache[\"found\"]!=nil and span.cache[\"1\"]!=nil"
          -
            context: spanevent
            statements:
              - "set(spanevent.cache[\"text\"],Concat([spanevent.name,ToKeyValueString(spanevent.attributes,\"\\f\",\"\\f\\f\")],\"\\f\\f\"))"
              - "set(spanevent.cache[\"0\"],spanevent.cache[\"text\"]) where IsMatch(spanevent.cache[\"text\"],\"@[^\\\\s@\\\",:;()/]+(?:\\\\.|%2[Ee])[^\\\\s0-9]\")==true or IsMatch(spanevent.cache[\"text\"],\"＠\")==true or IsMatch(spanevent.cache[\"text\"],\"%(25)?40\")==true or IsMatch(spanevent.cache[\"text\"],\"\\\\\\\\u0040\")==true or IsMatch(spanevent.cache[\"text\"],\"#(0*64|[xX]0*40);\")==true"
              - "set(spanevent.cache[\"1\"],spanevent.cache[\"text\"]) where (IsMatch(spanevent.cache[\"text\"],\"4\\\\d\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"5[1-5]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"2[2-7]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"3[04-8]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true or IsMatch(spanevent.cache[\"text\"],\"6[0245]\\\\d\\\\d(?:\\\\d{10,12}(?:\\\\b|_)|[ %+-][\\\\dBb]{4,10}[ %+-][\\\\dBb]{4})\")==true) and IsMatch(spanevent.cache[\"text\"],\"^(?s:.*(?:\\\\D|[%u]\\\\d\\\\d(?:\\\\d\\\\d)?))?[2-6](?:\\\\d{3}(?:\\\\d{12}|(?:(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4}){3})|[04678]\\\\d\\\\d(?:\\\\d{10,11}|(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{6}(?:[ -]|[+]|%(?:25)?2[0Bb])\\\\d{4,5}))(?:\\\\b|_)\")==true"
              - "set(spanevent.cache[\"2\"],spanevent.cache[\"text\"]) where IsMatch(spanevent.cache[\"text\"],\"earer[^*]{17}\")==true or IsMatch(spanevent.cache[\"text\"],\"eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*\")==true or IsMatch(spanevent.cache[\"text\"],\"A(?:RER[^*]{17}|[KS]IA[0-9A-Z]{16}|Iza)\")==true or IsMatch(spanevent.cache[\"text\"],\"g(?:h[pousr]|ithub_pat)_\")==true or IsMatch(spanevent.cache[\"text\"],\"xox[abprs]-\")==true or IsMatch(spanevent.cache[\"text\"],\"oken[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"OKEN[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"pi[_-]?[Kk]ey[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"PI[_-]?K(?:EY|ey)[^\\\\w*]+[^\\\\s\\\"*]{15}\")==true or (IsMatch(spanevent.cache[\"text\"],\"=.[^\\\\s&*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"%(25)?3[Dd]\")==true) and (IsMatch(spanevent.cache[\"text\"],\"ey[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"ecret[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"E[NYT]?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"j(wt|sessionid)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"J(wt|WT|SESSIONID)[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"ig(nature)?[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"auth[] ]?[=%].[^ &*]{15}\")==true or IsMatch(spanevent.cache[\"text\"],\"code[] ]?[=%].[^ &*]{15}\")==true)"
              - "set(spanevent.attributes[\"muster.suspect\"],spanevent.cache) where Len(spanevent.cache) > 1"
          -
            conditions:
              - "spanevent.attributes[\"muster.suspect\"]!=nil"
            context: spanevent
            statements:
              - "set(spanevent.cache,spanevent.attributes[\"muster.suspect\"])"
              - "delete_key(spanevent.attributes,\"muster.suspect\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"[\\\\s\\\"][^@＠%\\\\\\\\#]*[\\\\s\\\"]\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"@[\\\\w.:-]*\\\\.(?:service|socket|slice|scope|timer|mount|device|js|svc|cluster\\\\.local|(?:ec2|compute)\\\\.internal)\\\\.?(?:[^\\\\w.-]|$$)|@v?\\\\d+\\\\.\\\\d+\\\\.\\\\w|@[\\\\d.]+x\\\\.(?:png|jpe?g|gif|svg|webp|avif)\\\\b|(?:^|[^\\\\w.+-])git@[\\\\w.-]+:[\\\\w~/]|://[\\\\w.-]*(?::[\\\\w.~%!$$*+^:-]*)?@[\\\\w.-]+(?::\\\\d+)?(?:[^\\\\w.:@-]|$$)\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"0\"],\"(?s).*?(?:((?:(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})(?:['’]?(?:[\\\\p{Lu}\\\\p{Ll}\\\\pM\\\\pN\\\\x{FFFD}_+.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4}))*\\\\p{Lo}*|[\\\\p{Lo}\\\\pM]+)(?:@|＠|%(?:25)?40|\\\\\\\\+u0040|(?:&|\\\\\\\\+u0026)#(?:0*64|[xX]0*40);)(?:[\\\\pL\\\\pM\\\\pN\\\\x{FFFD}.-]|%(?:25)?[[:xdigit:]]{2}|\\\\\\\\+u[[:xdigit:]]{4})+(?:\\\\.|%2[Ee])(?:[A-Za-z]{2,}|\\\\pL{2,})))|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"(\\\\d{4})(?:[+]|%(?:25)?2[0Bb])\",\"$$1 \")"
              - "replace_pattern(spanevent.cache[\"1\"],\"(?:\\\\x1b|\\\\\\\\+u001[bB])\\\\[[\\\\d;]*m|\\\\\\\\[nrtbf]|(?:\\\\\\\\u00|%(?:25)?)(?i:[01][0-9a-f]|2[0-489acf]|3[a-f]|5[b-e]|60|7[b-f])|%(?:25)?26|\\\\d\\\\.\\\\d{14,}|_|%B|[+]|%(?:25)?2[0Bb]\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"\\\\b(?:\\\\d{4}[ -])+((?:\\\\d{4}[ -]){3}\\\\d{4})\\\\b\",\"$$0\\n$$1\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"(?s).*?(?:(?:\\\\b|[g-zG-Z])((?:4\\\\d{3}|(?:5[1-5]|2[2-7]|35|6[0245])\\\\d\\\\d)(?:\\\\d{12}|(?: \\\\d{4}){3}|(?:-\\\\d{4}){3})|3[04678]\\\\d\\\\d(?:\\\\d{10,11}|[ -]\\\\d{6}[ -]\\\\d{4,5}))\\\\b)|.+\",\"$$1$$2\\n\")"
              - "replace_pattern(spanevent.cache[\"1\"],\"-\",\" \")"
              - "set(spanevent.cache[\"1\"],Split(spanevent.cache[\"1\"],\"\\n\"))"
              - "set(spanevent.cache[\"1\"][0],\"\") where IsValidLuhn(spanevent.cache[\"1\"][0])==false"
              - "set(spanevent.cache[\"1\"][1],\"\") where IsValidLuhn(spanevent.cache[\"1\"][1])==false"
              - "set(spanevent.cache[\"1\"][2],\"\") where IsValidLuhn(spanevent.cache[\"1\"][2])==false"
              - "set(spanevent.cache[\"1\"][3],\"\") where IsValidLuhn(spanevent.cache[\"1\"][3])==false"
              - "replace_pattern(spanevent.cache[\"2\"],\"(?i:bearer) +[a-z_-]+\\\\.?(?:[^\\\\w.~+/=!%-]|=[\\\\w\\\"'\\\\\\\\]|$$)\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"2\"],\"(?:=|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))([ \\\\\\\\\\\"']*(?:/?[a-z]+[_./-][a-z_./-]+|[A-Z]+_[A-Z_]+)(?:[\\\\s\\\"'&,;()\\\\[\\\\]}]|\\\\\\\\+[\\\"n]|$$))\",\"\\n$$1\")"
              - "replace_pattern(spanevent.cache[\"2\"],\"(?s).*?(?:(?i:bearer)(?:[ \\\\t+]|%(?:25)?20|\\\\\\\\+t)+((?:\\\\d+\\\\|)?(?:[\\\\w.~+/!-]|%2[1BFbf]){16,}(?:=|%3[Dd])*)|(eyJ[\\\\w-]{8,}\\\\.eyJ[\\\\w-]{8,}\\\\.[\\\\w-]*|A[KS]IA[0-9A-Z]{16}\\\\b|AIza[\\\\w-]{35}|gh[pousr]_\\\\w{36,}|github_pat_\\\\w{40,}|xox[abprs]-[\\\\w-]{20,})|(?:(?i:token|api[_-]?key|client[_-]?secret|jwt|jsessionid|[_-]signature)(?:\\\\]|%(?:25)?5[Dd])?(?:=(?:\\\\\\\\*[\\\"'])?| = '|%(?:25)?3[Dd])|(?:[\\\\f?&\\\"]|%(?:25)?(?:3[Ff]|26)|u0026)(?:auth|code|secret|sig|[sS]ignature)(?:=|%(?:25)?3[Dd])|(?i:token|api[_-]?key)(?:\\\\f[\\\\[\\\"\\\\\\\\]*|[\\\\\\\\\\\"']*(?::|=>) *\\\\\\\\*[\\\"']))((?:\\\\d+(?:\\\\||%(?:25)?7[Cc]))?(?::?(?:[\\\\w.~+/!=-]|\\\\\\\\/|%(?:25)?(?i:2[1bf]|3[ad]|7e))){16,}))|.+\",\"$$1$$2$$3\\n\")"
              - "set(spanevent.cache[\"list\"],Concat([spanevent.cache[\"0\"],spanevent.cache[\"1\"],spanevent.cache[\"2\"]],\"\\n\"))"
              - "replace_pattern(spanevent.cache[\"list\"],\"<nil>|[\\\\[\\\\]\\\",]\",\"\\n\")"
              - "replace_pattern(spanevent.cache[\"list\"],\"[[:punct:]]\",\"\\\\$$0\")"
              - "replace_pattern(spanevent.cache[\"list\"],\" |\\\\\\\\&|\\\\x{FFFD}\",\"(?:[\\\\x20&\\\\x{FFFD}-]|[+]|%(?:25)?2[0Bb]|\\\\\\\\u0026|\\\\\\\\ufffd)\")"
              - "set(spanevent.cache[\"list\"],Format(\"%v\",[Sort(Split(spanevent.cache[\"list\"],\"\\n\"),\"desc\")]))"
              - "replace_pattern(spanevent.cache[\"list\"],\"^\\\\[\\\\s*|\\\\s*\\\\]$$\",\"\")"
              - "replace_pattern(spanevent.cache[\"list\"],\"\\\\s+\",\"|\")"
              - "set(spanevent.cache[\"found\"],spanevent.cache[\"list\"]) where spanevent.cache[\"list\"]!=\"\""
              - "replace_pattern(spanevent.name,spanevent.cache[\"found\"],\"****\")"
              - "set(spanevent.cache[\"spanevent.attributes\"],spanevent.attributes)"
              - "set(spanevent.cache[\"names\"],ToKeyValueString(spanevent.attributes,\"\\f\",\"\\f\\f\"))"
              - "replace_pattern(spanevent.cache[\"names\"],Format(\"(?s:.*?)([^\\f]+)\\f[^\\f]*?(?:%s)|(?s:.+)\",[spanevent.cache[\"found\"]]),\"|^\\\\Q$$1\\\\E$$\")"
              - "keep_matching_keys(spanevent.cache[\"spanevent.attributes\"],Format(\"^$$%s\",[spanevent.cache[\"names\"]]))"
              - "stringify_all(spanevent.cache[\"spanevent.attributes\"])"
              - "merge_maps(spanevent.attributes,spanevent.cache[\"spanevent.attributes\"],\"upsert\")"
              - "replace_all_patterns(spanevent.attributes,\"value\",spanevent.cache[\"found\"],\"****\")"
              - "replace_all_patterns(spanevent.attributes,\"key\",spanevent.cache[\"found\"],\"****\")"
              - "replace_all_patterns(spanevent.attributes,\"value\",\"(\\\"\\\\s*:[\\\\s\\\\[]*(?:(?:\\\"[^\\\"]*\\\"|[-\\\\d.]+),\\\\s*)*)[-\\\\d.,\\\\s*]*\\\\*{4}[\\\\d.]*(\\\\s*[,\\\\]}])\",\"$$1 null$$2\") where spanevent.cache[\"found\"]!=nil and spanevent.cache[\"1\"]!=nil"
    service:
      pipelines:
        logs/muster.count.dade8297:
          exporters:
            - forward/muster.count.dade8297.matches
          processors:
            - transform/muster.count.dade8297
            - filter/muster.count.dade8297.255.unreadable
            - filter/muster.count.dade8297.pii
          receivers:
            - forward/muster.count.dade8297
        logs/muster.count.dade8297.card:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.1.card
          receivers:
            - forward/muster.count.dade8297.matches
        logs/muster.count.dade8297.email:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.0.email
          receivers:
            - forward/muster.count.dade8297.matches
        logs/muster.count.dade8297.token:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.2.token
          receivers:
            - forward/muster.count.dade8297.matches
        metrics/muster.count.dade8297:
          exporters:
            - forward/muster.count.dade8297.matches
          processors:
            - transform/muster.count.dade8297
            - filter/muster.count.dade8297.255.unreadable
            - filter/muster.count.dade8297.pii
          receivers:
            - forward/muster.count.dade8297
        metrics/muster.count.dade8297.card:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.1.card
          receivers:
            - forward/muster.count.dade8297.matches
        metrics/muster.count.dade8297.email:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.0.email
          receivers:
            - forward/muster.count.dade8297.matches
        metrics/muster.count.dade8297.token:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.2.token
          receivers:
            - forward/muster.count.dade8297.matches
        traces/muster.count.dade8297:
          exporters:
            - forward/muster.count.dade8297.matches
          processors:
            - transform/muster.count.dade8297
            - filter/muster.count.dade8297.255.unreadable
            - filter/muster.count.dade8297.pii
          receivers:
            - forward/muster.count.dade8297
        traces/muster.count.dade8297.card:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.1.card
          receivers:
            - forward/muster.count.dade8297.matches
        traces/muster.count.dade8297.email:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.0.email
          receivers:
            - forward/muster.count.dade8297.matches
        traces/muster.count.dade8297.token:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - filter/muster.count.dade8297.2.token
          receivers:
            - forward/muster.count.dade8297.matches
  families: ["*"]
  insert:
    - pipelines: [logs, traces, metrics]
      processor: transform/pii
  minVersion: "0.156.0"
  tests:
    - except: [span.link]
      neverExports: "jane@example.com"
    - except: [span.link]
      neverExports: "jane%40example.com"
    - except: [span.link]
      neverExports: "zoë.o'neil@example.com"
    - except: [span.link]
      neverExports: "4111111111111111"
    - except: [span.link]
      neverExports: "5555-5555-5555-4444"
    - except: [span.link]
      neverExports: "Bearer 0000-example-0000"
---
apiVersion: muster/v1
kind: Overlay
metadata:
  name: pii
spec:
  config: |
    connectors:
      forward/muster.count.dade8297: {}
    exporters:
      nop/muster.count.dade8297: {}
    processors:
      sensitive_data/muster.count.dade8297:
        action: count
        patterns:
          - email
          - card
          - token
      sensitive_data/pii.dade8297:
        action: mask
        patterns:
          - email
          - card
          - token
    service:
      pipelines:
        logs/muster.count.dade8297:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - sensitive_data/muster.count.dade8297
          receivers:
            - forward/muster.count.dade8297
        metrics/muster.count.dade8297:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - sensitive_data/muster.count.dade8297
          receivers:
            - forward/muster.count.dade8297
        traces/muster.count.dade8297:
          exporters:
            - nop/muster.count.dade8297
          processors:
            - sensitive_data/muster.count.dade8297
          receivers:
            - forward/muster.count.dade8297
  families: ["*"]
  insert:
    - pipelines: [logs, traces, metrics]
      processor: sensitive_data/pii.dade8297
  tests:
    - neverExports: "jane@example.com"
    - neverExports: "jane%40example.com"
    - neverExports: "zoë.o'neil@example.com"
    - neverExports: "4111111111111111"
    - neverExports: "5555-5555-5555-4444"
    - neverExports: "Bearer 0000-example-0000"
