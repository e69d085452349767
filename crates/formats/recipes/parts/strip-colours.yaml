# Colour codes hide a level from the parser, and a text from filters and masking.
{type: regex_replace, field: body, regex_name: ansi_control_sequences, on_error: send_quiet}
