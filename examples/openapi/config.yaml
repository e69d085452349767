# For openapi-python-client.
post_hooks: []
# The generator has no streams. This gives it their types, and a client reads the lines itself.
content_type_overrides:
  application/x-ndjson: application/json
