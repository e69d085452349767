import type { ReactNode } from 'react'
import { Link } from 'react-router'
import { FamilyLink } from '../../components/links'
import type { LeakVerdict, OverlayLeaks } from '../../gen/muster/v1/leaks_pb'
import { capitalize, count, duration, plural, revision, timestamp, withTimes } from '../../model/format'
import { describeAgents, headline, matchedShare } from '../../model/leaks'
import { paths } from '../../paths'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'

/** Rounded down, so that only the whole is 100%. */
const agentTime = (share: number) => `${Math.floor(share * 10_000) / 100}% of agent time`

export function Verdict({ leaks, action }: { leaks: OverlayLeaks; action: ReactNode }) {
  const { name, masks, patterns, verdict } = leaks
  const { label, tone } = headline(leaks)
  return (
    <Notice tone={tone} title={label} action={action}>
      <Link to={paths.overlay(name)}>{name}</Link> {revision(leaks.version)} {masks ? 'masks' : 'counts'}{' '}
      {patterns.join(', ')}. {leaks.removed && <b>It has been removed, and no longer does. </b>}
      {verdict?.incomplete && <b>Incomplete: {withTimes(verdict.incomplete)}.</b>}
    </Notice>
  )
}

export function ExposedStarts({ verdict: { exposedStarts } }: { verdict: LeakVerdict }) {
  return (
    exposedStarts.length > 0 && (
      <Card title="New agents start exposed">
        {exposedStarts.map(({ family, role, remedy }) => (
          <p key={`${family}/${role}`}>
            <FamilyLink name={family} />, role {role}: <Message text={remedy} />
          </p>
        ))}
      </Card>
    )
  )
}

/** What the server states apart from the verdict, and the figures behind it. */
export function Scope({ leaks: { verdict, period, total, absent } }: { leaks: OverlayLeaks }) {
  if (!period || !total) return null
  const notes: Record<string, ReactNode[]> = {}
  for (const [index, { kind, text }] of (verdict?.notes ?? []).entries()) {
    const lines = (notes[capitalize(kind)] ??= [])
    lines.push(
      <div key={index}>
        <Message text={withTimes(text)} />
      </div>,
    )
  }
  const pendingMs = period.toMs - period.completeMs
  return (
    <Card title="Scope">
      <Facts
        facts={{
          ...notes,
          Agents: [describeAgents(total), absent > 0n && `${count(absent)} absent`].filter(Boolean).join(', '),
          Protected: verdict?.protectedShare !== undefined && agentTime(verdict.protectedShare),
          Counted:
            `${agentTime(period.watched)}, from ${timestamp(period.fromMs)} to ${timestamp(period.toMs)}` +
            (pendingMs > 0n ? `; counts for the last ${duration(pendingMs)} are still to come` : ''),
          Records:
            total.matched > 0n &&
            matchedShare(total) + (period.leaked > 0n ? `; ${count(period.leaked)} leaked despite masking` : ''),
          Masked: total.masked > 0n && `${plural(total.masked, 'record')}, by the native engine`,
          'Other revisions': period.otherVersions.map(revision).join(', '),
        }}
      />
    </Card>
  )
}
