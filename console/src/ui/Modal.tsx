import type { ReactNode } from 'react'
import { Dialog, Heading, Modal as AriaModal, ModalOverlay } from 'react-aria-components'

export function Modal({
  title,
  wide,
  dismissable,
  onClose,
  children,
}: {
  title: string
  wide?: boolean
  /** Close on a click outside. Forms do not, to keep what was typed. */ dismissable?: boolean
  onClose: () => void
  children: ReactNode
}) {
  return (
    <ModalOverlay className="overlay" isOpen isDismissable={dismissable} onOpenChange={onClose}>
      <AriaModal className={wide ? 'modal wide' : 'modal'}>
        <Dialog className="stack">
          <Heading slot="title">{title}</Heading>
          {children}
        </Dialog>
      </AriaModal>
    </ModalOverlay>
  )
}
