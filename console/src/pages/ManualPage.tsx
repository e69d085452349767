import { useQuery } from '@tanstack/react-query'
import { useEffect } from 'react'
import Markdown, { type Components } from 'react-markdown'
import { Link, useLocation, useParams } from 'react-router'
import rehypeSlug from 'rehype-slug'
import remarkGfm from 'remark-gfm'
import { namedQuery } from '../api/query'
import { MANUAL_PAGES } from '../model/manualPages'
import { NotFound } from '../shell/RouteError'
import { Loaded } from '../ui/Loaded'

export default function ManualPage() {
  const page = useParams()['*'] || 'README'
  const load = MANUAL_PAGES.get(page)
  return load ? <Article key={page} page={page} load={load} /> : <NotFound />
}

function Article({ page, load }: { page: string; load: () => Promise<string> }) {
  const query = useQuery({ ...namedQuery('manual', [page], load), staleTime: 'static' })
  const { hash } = useLocation()
  useEffect(() => {
    document.getElementById(hash.slice(1))?.scrollIntoView()
  }, [hash, query.data])
  return (
    <article className="page manual">
      <title>Manual · Muster</title>
      {page !== 'README' && <Link to="/manual">Contents</Link>}
      <Loaded query={query}>
        {(text) => (
          <Markdown
            remarkPlugins={[remarkGfm]}
            rehypePlugins={[rehypeSlug]}
            components={elements(page)}
            disallowedElements={['img']}
            skipHtml
          >
            {text}
          </Markdown>
        )}
      </Loaded>
    </article>
  )
}

const elements = (page: string): Components => ({
  a({ href = '', children }) {
    const { protocol, pathname, hash } = new URL(href, `file:///manual/${page}.md`)
    if (protocol !== 'file:')
      return (
        <a href={href} target="_blank" rel="noreferrer">
          {children}
        </a>
      )
    // Other files of the repository are not built in.
    return /^\/manual\/.*\.md$/.test(pathname) ? (
      <Link to={pathname.replace(/\.md$/, '') + hash}>{children}</Link>
    ) : (
      children
    )
  },
  pre: ({ children }) => <pre tabIndex={0}>{children}</pre>,
})
