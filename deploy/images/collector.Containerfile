# ./build assembles the context.
FROM scratch
COPY root/ /
COPY --chown=65532:65532 data/ /var/lib/otelcol/
LABEL org.opencontainers.image.title="Supervised collector" \
      org.opencontainers.image.description="An OpenTelemetry collector run by the OpAMP Supervisor"
ENV PATH=/usr/local/bin
USER 65532:65532
ENTRYPOINT ["opampsupervisor"]
CMD ["--config", "/etc/otelcol/supervisor.yaml"]
