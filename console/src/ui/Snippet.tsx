import { Copy } from 'lucide-react'
import { useRef } from 'react'
import { Button } from './Button'
import { toast } from './toast'

/** Text to copy, such as a command or a secret. */
export function Snippet({ label, text }: { label: string; text: string }) {
  const element = useRef<HTMLPreElement>(null)
  async function copy() {
    try {
      await navigator.clipboard.writeText(text)
      toast(`Copied the ${label}.`)
    } catch {
      // Plain-HTTP origins have no clipboard API.
      if (element.current) getSelection()?.selectAllChildren(element.current)
      toast(`The browser does not allow copying here. The ${label} is selected: press Ctrl+C or ⌘C.`, 'info')
    }
  }
  return (
    <div className="snippet" role="group" aria-label={label}>
      <pre ref={element}>{text}</pre>
      <Button variant="quiet" aria-label={`Copy the ${label}`} onClick={() => void copy()}>
        <Copy aria-hidden />
      </Button>
    </div>
  )
}
