import { useMutation } from '@tanstack/react-query'
import { useEffect, useRef } from 'react'
import { call, rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { SampleError } from '../../components/SampleNotices'
import type { RenderRecipeResponse } from '../../gen/muster/v1/authoring_pb'
import { valuesOf, type Submission } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { TextArea } from '../../ui/fields'
import { Notice } from '../../ui/Notice'
import { SampleRecords } from './SampleRecords'

/** Renders the recipe from the values of the surrounding form. */
type Render = (value: Submission['value']) => Promise<RenderRecipeResponse>

/** Shows the records that the user's own log lines would become with the recipe. */
export function RecipeSample({ render }: { render: Render }) {
  const box = useRef<HTMLTextAreaElement>(null)
  const sample = useMutation({
    mutationFn: ({ manifest, role, name }: RenderRecipeResponse) =>
      call(rpc.runSample, { manifest, role, piece: name, lines: box.current?.value }),
    gcTime: 0,
  })
  const rendering = useMutation({ mutationFn: render, gcTime: 0 })
  const isRunning = rendering.isPending || sample.isPending

  // A result holds only for the recipe, answers and lines that it was made from.
  const [resetRendering, resetSample] = [rendering.reset, sample.reset]
  useEffect(() => {
    const form = box.current?.form
    const discard = () => {
      resetRendering()
      resetSample()
    }
    form?.addEventListener('input', discard)
    return () => form?.removeEventListener('input', discard)
  }, [resetRendering, resetSample])

  function run() {
    const form = box.current?.form
    if (!box.current?.value.trim()) return box.current?.focus()
    if (!form?.reportValidity()) return

    sample.reset()
    rendering.mutate(valuesOf(new FormData(form)), { onSuccess: (rendered) => sample.mutate(rendered) })
  }

  return (
    <>
      {/* Without a name and autocompletion, the lines are in no submitted form and the browser does not keep them. */}
      <TextArea
        ref={box}
        label="Try it on your own log lines"
        hint="Optional, up to 1,000 lines. A collector on the server reads them. They are not stored or exported."
        className="mono"
        autoComplete="off"
        wrap="off"
      />
      <div className="row">
        <Button disabledReason={isRunning ? 'The collector is running.' : undefined} onClick={run}>
          {isRunning ? 'Running…' : 'Show the records'}
        </Button>
      </div>
      {rendering.error && <Notice tone="bad">{errorMessage(rendering.error)}</Notice>}
      {sample.error && <SampleError error={sample.error} />}
      {sample.data && <SampleRecords result={sample.data} />}
    </>
  )
}
