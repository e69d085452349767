import Slugger from 'github-slugger'
import MiniSearch from 'minisearch'
import { MANUAL_PAGES } from './manualPages'

/** The text under one heading. */
export interface Section {
  /** Its route. */
  id: string
  page: string
  heading: string
  text: string
}

/** Generated references and developers' pages name every term, and would hide the page that explains it. */
const SECONDARY = /^\/manual\/(reference\/(cli|rpc)|develop\/|README)/
const STOP_WORDS = new Set('a an and can do does how i in is it my of on the to what why with'.split(' '))

const withoutLinks = (markdown: string) => markdown.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')

/** Errors, flags and keys, which people paste. The same word in a sentence or a figure is a weaker match. */
const literalsOf = (markdown: string) => markdown.match(/`[^`\n]+`/g)?.join(' ') ?? ''

/** Anchors are those that the manual's page gives its headings. */
export function sectionsOf(path: string, markdown: string): Section[] {
  const slugger = new Slugger()
  const sections: Section[] = []
  let isCode = false

  for (const line of markdown.split('\n')) {
    if (line.trimStart().startsWith('```')) isCode = !isCode
    const title = isCode ? undefined : /^#+ (.+)/.exec(line)?.[1]
    const current = sections.at(-1)

    if (title) {
      const heading = withoutLinks(title).replaceAll('`', '')
      const anchor = slugger.slug(heading)
      sections.push({
        id: `/manual/${path}${current ? `#${anchor}` : ''}`,
        page: current?.page ?? heading,
        heading,
        text: '',
      })
    } else if (current) {
      current.text += `${withoutLinks(line)}\n`
    }
  }
  return sections
}

export type ManualSearch = (text: string) => Section[]

/** Loads every page and indexes it. Results come best first. */
export async function loadManualSearch(): Promise<ManualSearch> {
  const pages = [...MANUAL_PAGES].map(async ([path, load]) => sectionsOf(path, await load()))
  const sections = new Map((await Promise.all(pages)).flat().map((section) => [section.id, section]))

  const index = new MiniSearch<Section>({
    fields: ['heading', 'page', 'literals', 'text'],
    extractField: (section, field) =>
      field === 'literals' ? literalsOf(section.text) : section[field as keyof Section],
    tokenize: (text) => text.split(/[^\p{L}\p{N}]+/u),
    processTerm: (term) => (STOP_WORDS.has(term.toLowerCase()) ? null : term.toLowerCase()),
    searchOptions: {
      combineWith: 'AND',
      // Two letters are an abbreviation, such as CA, more often than the start of a word.
      prefix: (term) => term.length > 2,
      fuzzy: (term) => (term.length > 5 ? 1 : false),
      boost: { heading: 4, page: 2, literals: 2 },
      boostDocument: (id: string) => (SECONDARY.test(id) ? 0.2 : 1),
    },
  })
  // In parts, so that typing goes on meanwhile.
  await index.addAllAsync([...sections.values()], { chunkSize: 50 })

  return (text) => {
    const withEveryWord = index.search(text)
    const results = withEveryWord.length > 0 ? withEveryWord : index.search(text, { combineWith: 'OR' })
    return results.flatMap(({ id }) => sections.get(String(id)) ?? [])
  }
}
