/** OTLP JSON to try a pipeline with. Each has values that a pipeline commonly masks or drops. */

const TIME = '1767225600000000000'
const LATER = '1767225600250000000'

const attributes = (values: Record<string, string>) =>
  Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }))

const resource = { attributes: attributes({ 'service.name': 'checkout', 'deployment.environment.name': 'prod' }) }

const log = (severityText: string, severityNumber: number, body: string, values: Record<string, string>) => ({
  timeUnixNano: TIME,
  severityText,
  severityNumber,
  body: { stringValue: body },
  attributes: attributes(values),
})

const span = (spanId: string, name: string, values: Record<string, string>) => ({
  traceId: '5b8efff798038103d269b633813fc60c',
  spanId,
  name,
  kind: 2,
  startTimeUnixNano: TIME,
  endTimeUnixNano: LATER,
  attributes: attributes(values),
})

const logRecords = [
  log('INFO', 9, 'Order paid by user@example.com', {
    'user.email': 'user@example.com',
    'card.number': '4111111111111111',
  }),
  log('DEBUG', 5, 'GET /healthz 200', { 'url.path': '/healthz' }),
]

const spans = [
  span('eee19b7ec3c1b174', 'POST /orders', { 'url.path': '/orders', 'user.email': 'user@example.com' }),
  span('eee19b7ec3c1b175', 'GET /healthz', { 'url.path': '/healthz' }),
]

const dataPoints = [{ timeUnixNano: TIME, asInt: '42', attributes: attributes({ 'user.email': 'user@example.com' }) }]
const metrics = [{ name: 'orders.placed', sum: { aggregationTemporality: 2, isMonotonic: true, dataPoints } }]

const json = (value: object) => JSON.stringify(value, null, 2)

export const SAMPLES = {
  logs: json({ resourceLogs: [{ resource, scopeLogs: [{ logRecords }] }] }),
  traces: json({ resourceSpans: [{ resource, scopeSpans: [{ spans }] }] }),
  metrics: json({ resourceMetrics: [{ resource, scopeMetrics: [{ metrics }] }] }),
}
