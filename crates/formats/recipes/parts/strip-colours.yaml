# Colour codes hide a level from the parser, and a text from filters and masking. So do a byte order mark, and the zero
# bytes of UTF-16 that is read as UTF-8.
{type: regex_replace, field: body, regex: '\x1b\[[0-?]*[ -/]*[@-~]|[\x00\x{feff}]', on_error: send_quiet}
