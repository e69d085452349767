// The manual is built in, so that it matches the server's release and needs no internet.
const FILES = import.meta.glob<string>('../../../docs/**/*.md', { query: '?raw', import: 'default' })

/** The loader of each page's Markdown, by a path such as `guides/flows`. */
export const MANUAL_PAGES = new Map(
  Object.entries(FILES).map(([file, load]) => [file.replace(/^.*?docs\/|\.md$/g, ''), load]),
)
