/** The API has no level below a warning, and these ask nothing of whoever makes the change. */
export const NOTES = [
  'the native engine costs ',
  'the stock engine costs ',
  'it turns on `telemetry`',
  'not tested for leaks',
]

export const warningTone = (message: string) => (NOTES.some((start) => message.startsWith(start)) ? 'muted' : 'warn')
