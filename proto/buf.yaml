# A field may be deleted if its number and its name are reserved. RPCs stay.
version: v2
breaking:
  use: [WIRE_JSON, RPC_NO_DELETE, PACKAGE_SERVICE_NO_DELETE]
