import { curveBumpX, line } from 'd3-shape'
import { useLayoutEffect, useRef, useState, type ReactNode } from 'react'
import { stringify } from 'yaml'
import { printable } from '../model/format'
import { sharedBy, STAGES, type Change, type Component, type Pipeline, type Stage } from '../model/pipeline'
import type { Status, Tone } from '../model/status'
import type { Flow } from '../model/usage'
import { Badge } from '../ui/Badge'
import { Button } from '../ui/Button'
import { useWidth } from '../ui/hooks'
import { Modal } from '../ui/Modal'
import { Empty } from '../ui/Notice'

/** An agent can report a config of any size. */
export const COMPONENTS_MAX = 600
/** Beyond these, the lines to shared components are too many or too steep to follow, so each pipeline gets a row. */
const JOINED_MAX = { pipelines: 4, processors: 16 }
/** Below this many pixels, the stages of each pipeline are stacked. */
const COLUMNS_WIDTH_MIN = 600

const HEADINGS = { receivers: 'Sources', processors: 'Processors', exporters: 'Destinations' }
const CHANGE_TONES: Record<Change, Tone> = { added: 'ok', changed: 'info', removed: 'muted' }

/** What a page knows about a component, beyond its config. */
export interface Annotation {
  /** Set if it is in trouble. */
  tone?: Tone
  badges?: Status[]
  flows?: Flow[]
  /** A remark of the page's own, such as the add-on that it belongs to. */
  note?: ReactNode
  /** An agent's text. */
  error?: string
  action?: ReactNode
}

interface Props {
  pipelines: Pipeline[]
  annotate?: (component: Component) => Annotation
  /** Shown beside the heading of a stage. */
  actions?: Record<Stage, ReactNode>
}

/** Sources, the processors of each pipeline, and destinations. A click on a name shows that component's settings. */
export function PipelineDiagram({ pipelines, annotate = () => ({}), actions }: Props) {
  const [measure, width] = useWidth()
  const [opened, setOpened] = useState<Component>()

  const components = pipelines.flatMap((pipeline) => STAGES.flatMap((stage) => pipeline[stage]))
  if (components.length + pipelines.length > COMPONENTS_MAX) {
    return <Empty title="Too many components to draw">Read the config instead.</Empty>
  }

  const isStacked = width > 0 && width < COLUMNS_WIDTH_MIN
  const processors = components.filter(({ kind }) => kind === 'processor')
  const isLarge = pipelines.length > JOINED_MAX.pipelines || processors.length > JOINED_MAX.processors
  const rows = isStacked || isLarge ? pipelines.map((pipeline) => [pipeline]) : [pipelines]
  const draw = (component: Component) => (
    <Box component={component} annotation={annotate(component)} onOpen={() => setOpened(component)} />
  )

  return (
    <div
      ref={measure}
      className="pipelines"
      data-stacked={isStacked || undefined}
      role="group"
      aria-label="Pipeline graph"
    >
      <div className="stage-headings">
        {STAGES.map((stage) => (
          <div key={stage}>
            <span>{HEADINGS[stage]}</span>
            {actions?.[stage]}
          </div>
        ))}
      </div>
      {rows.map((row) => (
        <Row key={row[0]?.name} pipelines={row} draw={draw} />
      ))}
      {opened && <Settings component={opened} onClose={() => setOpened(undefined)} />}
    </div>
  )
}

const portId = (stage: Stage, name: string) => `${stage} ${name}`

/** Pipelines with the receivers and exporters that they share. */
function Row({ pipelines, draw }: { pipelines: Pipeline[]; draw: (component: Component) => ReactNode }) {
  const row = useRef<HTMLDivElement>(null)

  // The boxes take the room that their text needs, so the lines can be drawn only once they are placed.
  useLayoutEffect(() => {
    const element = row.current
    if (!element) return
    const redraw = () => element.querySelector(':scope > svg > path')?.setAttribute('d', linesOf(element, pipelines))
    const observer = new ResizeObserver(redraw)
    observer.observe(element)
    redraw()
    return () => observer.disconnect()
  })

  const ends = (stage: Stage) => (
    <ul className="ends">
      {sharedBy(pipelines, stage).map((component) => (
        <li key={component.name} data-port={portId(stage, component.name)}>
          {draw(component)}
        </li>
      ))}
    </ul>
  )

  return (
    <div ref={row} className="pipeline-row">
      <svg aria-hidden>
        <path />
      </svg>
      {ends('receivers')}
      <div className="chains">
        {pipelines.map(({ name, change, processors }) => (
          <div
            key={name}
            className="chain"
            data-port={portId('processors', name)}
            role="group"
            aria-label={`pipeline ${name}`}
          >
            <p>
              <b>{printable(name)}</b> {change && <Badge tone={CHANGE_TONES[change]} label={change} />}
            </p>
            <ol>
              {processors.map((component) => (
                <li key={`${component.name} ${component.change ?? ''}`}>{draw(component)}</li>
              ))}
            </ol>
          </div>
        ))}
      </div>
      {ends('exporters')}
    </div>
  )
}

/** The SVG path of the lines from each receiver to its pipelines, and from those to their exporters. */
function linesOf(row: HTMLElement, pipelines: Pipeline[]): string {
  const origin = row.getBoundingClientRect()
  const ports = [...row.querySelectorAll<HTMLElement>('[data-port]')]
  const boxes = new Map(ports.map((port) => [port.dataset.port, port.getBoundingClientRect()]))

  function join(from: string, to: string): string {
    const [left, right] = [boxes.get(from), boxes.get(to)]
    if (!left || !right) return ''
    const point = (x: number, box: DOMRect): [number, number] => [
      x - origin.left,
      box.top + box.height / 2 - origin.top,
    ]
    return line().curve(curveBumpX)([point(left.right, left), point(right.left, right)]) ?? ''
  }

  const lines = pipelines.flatMap(({ name, receivers, exporters }) => [
    ...receivers.map((receiver) => join(portId('receivers', receiver.name), portId('processors', name))),
    ...exporters.map((exporter) => join(portId('processors', name), portId('exporters', exporter.name))),
  ])
  return lines.join('')
}

interface BoxProps {
  component: Component
  annotation: Annotation
  onOpen: () => void
}

function Box({ component: { kind, name, change }, annotation, onOpen }: BoxProps) {
  const { tone, badges = [], flows = [], note, error, action } = annotation
  return (
    <div
      className="component"
      role="group"
      aria-label={`${kind} ${name}`}
      data-kind={kind}
      data-change={change}
      data-tone={tone}
    >
      <div className="grow">
        <button type="button" className="name" aria-label={printable(name)} title="Show its settings" onClick={onOpen}>
          {printable(name)
            .split(/(?<=\/)/)
            .map((part, index) => (
              <span key={index}>{part}</span>
            ))}
        </button>
        {kind === 'connector' && <small>connector</small>}
        {change && <Badge tone={CHANGE_TONES[change]} label={change} />}
        {badges.map((badge) => (
          <Badge key={badge.label} {...badge} />
        ))}
        {flows.length > 0 && (
          <span className="rates">
            {flows.map((flow) => (
              <span key={flow.label} data-tone={flow.tone}>
                {flow.label}
              </span>
            ))}
          </span>
        )}
        {note && <small className="note">{note}</small>}
        {error && <code className="error">{printable(error)}</code>}
      </div>
      {action}
    </div>
  )
}

function Settings({ component: { kind, name, settings }, onClose }: { component: Component; onClose: () => void }) {
  const files = settings.map((value) => stringify({ [name]: value }, { lineWidth: 0 }))
  return (
    <Modal title={`The ${kind} ${printable(name)}`} wide dismissable onClose={onClose}>
      <pre className="settings" tabIndex={0}>
        {files.map((text) => text.split('\n').map(printable).join('\n')).join('---\n') || 'No file here defines it.'}
      </pre>
      <div className="row end">
        <Button onClick={onClose}>Close</Button>
      </div>
    </Modal>
  )
}
