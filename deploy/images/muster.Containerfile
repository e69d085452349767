# ./build assembles the context.
FROM scratch
COPY root/ /
COPY --chown=65532:65532 data/ /var/lib/muster/
LABEL org.opencontainers.image.title="Muster" \
      org.opencontainers.image.description="Control plane for OpenTelemetry collectors"
ENV PATH=/usr/local/bin:/bin MUSTER_DATA_DIR=/var/lib/muster/data
USER 65532:65532
EXPOSE 4320 4321 4322
ENTRYPOINT ["muster"]
CMD ["--help"]
