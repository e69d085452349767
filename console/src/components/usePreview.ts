import type { MessageInitShape } from '@bufbuild/protobuf'
import { useMutation } from '@tanstack/react-query'
import { useNavigate, type NavigateOptions } from 'react-router'
import { call, rpc } from '../api/client'
import { errorMessage } from '../api/errors'
import type { PreviewRequestSchema } from '../gen/muster/v1/families_pb'
import { paths } from '../paths'
import { toast } from '../ui/toast'

/** Makes a preview and opens it. The server stores the preview, so its address can be shared. */
export function usePreview() {
  const navigate = useNavigate()
  const { mutate, isPending, variables } = useMutation({
    mutationFn: (request: MessageInitShape<typeof PreviewRequestSchema>) => call(rpc.preview, request),
    onError: (error) => toast(errorMessage(error), 'bad'),
  })
  return {
    // A callback given to `mutate` does not run once the user has left the page.
    open: (request: Parameters<typeof mutate>[0], options?: NavigateOptions) =>
      mutate(request, { onSuccess: ({ id }) => void navigate(paths.preview(id), options) }),
    pending: isPending ? variables : undefined,
    busyReason: isPending ? 'Computing the preview.' : undefined,
  }
}
