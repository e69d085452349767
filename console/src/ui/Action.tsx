import { useMutation } from '@tanstack/react-query'
import { useRef, useState, type ReactNode } from 'react'
import { useLocation, useNavigate } from 'react-router'
import { useDenial } from '../api/caller'
import { newIdempotencyKey } from '../api/client'
import { errorMessage, isTransient } from '../api/errors'
import { queryClient } from '../api/query'
import type { Permission } from '../gen/muster/v1/types_pb'
import { Button, type Variant } from './Button'
import { Modal } from './Modal'
import { Notice } from './Notice'
import { toast } from './toast'

export interface Submission {
  /** The trimmed value of a form field; empty if the field is missing or unchecked. */
  value: (name: string) => string
  file: (name: string) => File | undefined
  /** The dialog was submitted with the button of `alternativeLabel`. */
  alternative: boolean
  idempotencyKey: string
}

const ALTERNATIVE = 'dialog.alternative'

/** Reads a form as `Submission.value` does. */
export const valuesOf = (form: FormData) => (name: string) => {
  const entry = form.get(name)
  return typeof entry === 'string' ? entry.trim() : ''
}

export interface ActionProps {
  label: string
  /** Shown in place of `label`, which then names the button. */
  icon?: ReactNode
  /** Of the dialog's button, if it is not `label`. */
  submitLabel?: string
  /** Of a second button that submits the dialog. Enter in a text field would choose it. */
  alternativeLabel?: string
  title: string
  description?: ReactNode
  permission?: Permission
  /** A role that is limited to a team is refused. */
  wholeFleet?: boolean
  disabledReason?: string
  variant?: Variant
  wide?: boolean
  /** The dialog opens on arrival if the palette has navigated here with this command. */
  command?: string
  /** Makes the change, and may return a message for a toast. An error is shown in the form. */
  run: (submission: Submission) => Promise<string | undefined>
  children?: ReactNode
}

/** A button that confirms a change in a dialog, with `children` as its form fields. */
export function Action(props: ActionProps) {
  const [clicked, setClicked] = useState(false)
  const blocker = useDenial(props.permission, props.wholeFleet) ?? props.disabledReason
  const location = useLocation()
  const navigate = useNavigate()
  // The command is history state and not part of the URL, so that no link can open a dialog.
  const commanded = props.command !== undefined && location.state === props.command
  function close() {
    setClicked(false)
    if (commanded) void navigate({ search: location.search }, { replace: true, preventScrollReset: true })
  }
  return (
    <>
      <Button
        variant={props.variant}
        disabledReason={blocker}
        aria-label={props.icon ? props.label : undefined}
        title={props.icon && !blocker ? props.label : undefined}
        onClick={() => setClicked(true)}
      >
        {props.icon ?? props.label}
      </Button>
      {(clicked || (commanded && !blocker)) && <ActionDialog {...props} onClose={close} />}
    </>
  )
}

export function ActionDialog({
  label,
  submitLabel = label,
  alternativeLabel,
  title,
  description,
  variant,
  wide,
  run,
  children,
  onClose,
}: ActionProps & { onClose: () => void }) {
  // A request that got no response may have been stored. Submitting the same values again reuses its key.
  const unanswered = useRef<{ values: string; key: string }>(undefined)
  const fields = useRef<HTMLFormElement>(null)
  const mutation = useMutation({
    async mutationFn(form: FormData) {
      const values = JSON.stringify([...form], (_, entry: unknown) =>
        entry instanceof File ? [entry.name, entry.size, entry.lastModified] : entry,
      )
      const key = unanswered.current?.values === values ? unanswered.current.key : newIdempotencyKey()
      const file = (name: string) => form.getAll(name).find((entry) => entry instanceof File)
      try {
        return await run({ value: valuesOf(form), file, alternative: form.has(ALTERNATIVE), idempotencyKey: key })
      } catch (error) {
        unanswered.current = isTransient(error) ? { values, key } : undefined
        throw error
      }
    },
    // An error can name a field that is folded away.
    onError: () => fields.current?.querySelectorAll('details:has(input)').forEach((it) => it.setAttribute('open', '')),
    onSuccess(message) {
      if (message) toast(message)
      onClose()
    },
    onSettled: () => void queryClient.invalidateQueries(),
  })
  const busyReason = mutation.isPending ? 'Waiting for the server.' : undefined

  return (
    <Modal title={title} wide={wide} onClose={onClose}>
      <form
        ref={fields}
        className="stack"
        onSubmit={(event) => {
          event.preventDefault()
          if (!mutation.isPending) mutation.mutate(new FormData(event.currentTarget, event.nativeEvent.submitter))
        }}
      >
        {description && <p className="muted">{description}</p>}
        {children}
        {mutation.error && <Notice tone="bad">{errorMessage(mutation.error)}</Notice>}
        <div className="row end">
          <Button onClick={onClose}>Cancel</Button>
          {alternativeLabel && (
            <Button type="submit" name={ALTERNATIVE} disabledReason={busyReason}>
              {alternativeLabel}
            </Button>
          )}
          <Button type="submit" variant={variant === 'danger' ? 'danger' : 'primary'} disabledReason={busyReason}>
            {submitLabel}
          </Button>
        </div>
      </form>
    </Modal>
  )
}
