import { useBeforeUnload, useBlocker } from 'react-router'
import { Button } from '../../ui/Button'
import { Modal } from '../../ui/Modal'

/** The history state of a navigation that follows a save, which the guard lets through. */
export const SAVED = 'saved'

export function LeaveGuard({ dirty }: { dirty: boolean }) {
  useBeforeUnload((event) => {
    if (dirty) event.preventDefault()
  })
  const blocker = useBlocker(
    // The query string chooses the text to start from, so a change to it discards the edits too.
    ({ currentLocation: from, nextLocation: to }) =>
      dirty && to.state !== SAVED && (to.pathname !== from.pathname || to.search !== from.search),
  )
  if (blocker.state !== 'blocked') return null
  return (
    <Modal title="Discard your edits?" onClose={blocker.reset}>
      <p className="muted">The manifest has changes that are not saved.</p>
      <div className="row end">
        <Button onClick={blocker.reset}>Keep editing</Button>
        <Button variant="danger" onClick={blocker.proceed}>
          Discard
        </Button>
      </div>
    </Modal>
  )
}
