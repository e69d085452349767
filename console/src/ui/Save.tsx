import { useMutation } from '@tanstack/react-query'
import { Download } from 'lucide-react'
import { errorMessage } from '../api/errors'
import { Button } from './Button'
import { download } from './download'
import { toast } from './toast'

export function Save({ label, name, load }: { label: string; name: string; load: () => Promise<BlobPart[]> }) {
  const save = useMutation({
    // With an opaque type, the browser never renders the file in the console's origin.
    mutationFn: async () => download(name, 'application/octet-stream', await load()),
    onError: (error) => toast(errorMessage(error), 'bad'),
  })
  return (
    <Button disabledReason={save.isPending ? 'Downloading.' : undefined} onClick={() => save.mutate()}>
      <Download aria-hidden />
      <span className="sr-only">Download </span>
      {label}
    </Button>
  )
}
