version: v2
clean: true
inputs:
  - directory: ../proto
    paths:
      - ../proto/muster/v1
plugins:
  - local: protoc-gen-es
    out: src/gen
    opt: target=ts
