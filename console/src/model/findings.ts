/** The API has no level below a warning, and these ask nothing of whoever makes the change. */
const NOTES = /^(the (native|stock) engine costs |it turns on `telemetry`|not tested for leaks)/

export const warningTone = (message: string) => (NOTES.test(message) ? 'muted' : 'warn')
