// Upstream's auto-instrumentation with header capture, which its `register` script has no setting for.
const { getNodeAutoInstrumentations } = require('@opentelemetry/auto-instrumentations-node')
const { NodeSDK } = require('@opentelemetry/sdk-node')

const requestHeaders = process.env.OTEL_INSTRUMENTATION_HTTP_CAPTURE_HEADERS_SERVER_REQUEST.split(',')
const instrumentations = getNodeAutoInstrumentations({
  '@opentelemetry/instrumentation-http': { headersToSpanAttributes: { server: { requestHeaders } } },
})

const sdk = new NodeSDK({ instrumentations, autoDetectResources: false })
sdk.start()
process.once('SIGINT', () => sdk.shutdown().finally(() => process.exit()))
