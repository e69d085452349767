# Removes what the other parts kept in `attributes._line`.
{type: remove, field: attributes._line, if: attributes._line != nil}
