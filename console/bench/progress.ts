export function progress(message: string) {
  console.error(`[${(performance.now() / 1000).toFixed(0).padStart(3)} s] ${message}`)
}
