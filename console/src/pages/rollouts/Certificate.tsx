import { Code } from '@connectrpc/connect'
import { Link } from 'react-router'
import { call, exportCertificate, rpc } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import { CertificateFormat, type CertificateAgent, type CertificateSummary } from '../../gen/muster/v1/proof_pb'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import {
  discrepancies,
  namedKind,
  namedTotal,
  placeOf,
  statusSegments,
  verdict,
  whereToLook,
} from '../../model/certificate'
import { capitalize, count, plural, timestamp, withTimes } from '../../model/format'
import { bucketLabel } from '../../model/rollout'
import { shellQuote } from '../../model/shell'
import { protectionStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Legend, Meter } from '../../ui/Meter'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { Save } from '../../ui/Save'
import { Snippet } from '../../ui/Snippet'
import { useCertificate, useListsMembers } from './useRollout'

const KEY_FILE = 'signing-key.pem'
const NAMED_SHOWN = 5

export function Certificate({ rollout }: { rollout: Rollout }) {
  const { id } = rollout
  const query = useCertificate(rollout)
  const stem = `certificate-${id.replaceAll('/', '-')}`
  return (
    <Card
      title="Certificate"
      flush
      aside={
        query.data && (
          <>
            <Save label="JSON" name={`${stem}.json`} load={() => exportCertificate(id, CertificateFormat.JSON)} />
            <Save label="HTML" name={`${stem}.html`} load={() => exportCertificate(id, CertificateFormat.HTML)} />
            <Save
              label="Public key"
              name={KEY_FILE}
              load={async () => [(await call(rpc.getSigningKey, {})).publicKeyPem]}
            />
          </>
        )
      }
    >
      {hasCode(query.error, Code.FailedPrecondition) ? (
        <Empty title="No certificate">
          <Message text={capitalize(errorMessage(query.error))} />
        </Empty>
      ) : (
        <Loaded query={query}>
          {(summary) => (
            <>
              <Statement rollout={rollout} summary={summary} />
              <Named summary={summary} />
              <details className="card-body verify">
                <summary>Signature and verification</summary>
                <div className="stack">
                  <Facts
                    facts={{
                      'Revision hash': <code>{summary.revisionHash}</code>,
                      'Merkle root': <code>{summary.merkleRoot}</code>,
                      'Signing key': <code>{summary.keyFingerprint}</code>,
                    }}
                  />
                  <p className="muted">
                    The JSON is signed, and the HTML is a page to read. Give an auditor the public key by a separate
                    route. Verifying needs no server:
                  </p>
                  <Snippet
                    label="verify command"
                    text={`muster rollout verify ${shellQuote(`${stem}.json`)} --key ${KEY_FILE}`}
                  />
                </div>
              </details>
            </>
          )}
        </Loaded>
      )}
    </Card>
  )
}

/** Every number here is the certificate's, so that the page and the file cannot disagree. */
function Statement({ rollout, summary }: { rollout: Rollout; summary: CertificateSummary }) {
  const listed = useListsMembers(rollout)
  // An exception's status may have changed since, so only the table below can name it.
  const segments = statusSegments(summary).map((segment) => ({
    ...segment,
    to: listed && segment.tone === 'ok' ? paths.agents({ rollout: rollout.id, bucket: segment.label }) : undefined,
  }))
  const stated = summary.counts?.headline ? summary.counts : undefined
  const caveats = (place: ReturnType<typeof placeOf>) =>
    summary.caveats.filter((it) => placeOf(it, stated !== undefined) === place)
  const lines = (place: 'note' | 'limit') =>
    caveats(place).length > 0 &&
    caveats(place).map(({ kind, subject, detail }, index) => (
      <div key={index}>{withTimes(capitalize(`${subject}${place === 'note' ? ` (${kind})` : ''}: ${detail}`))}</div>
    ))
  const others = [
    summary.lateJoiners > 0n && plural(summary.lateJoiners, 'late joiner'),
    summary.absent > 0n && `${count(summary.absent)} absent`,
    summary.leftOut > 0n && `${count(summary.leftOut)} left out`,
  ]
  return (
    <div className="card-body">
      <section className="progress verdict" aria-label={rollout.overlay ? 'Agents in scope' : 'Progress'}>
        {stated && <small className="muted">When the rollout completed</small>}
        {stated ? (
          <b className="figure" data-tone={protectionStatus(stated.protection).tone}>
            {withTimes(stated.headline)}
          </b>
        ) : (
          <>
            <b className="figure">{verdict(summary)}</b>
            <Meter segments={segments} />
            <Legend segments={segments} />
          </>
        )}
      </section>
      <Facts
        facts={{
          Recorded: timestamp(summary.observedMs),
          Covered: stated && `${verdict(summary)}. Collectors that never connected are not included`,
          Allowed:
            stated &&
            (caveats('allowed')
              .map(({ detail }) => detail)
              .join('; ') ||
              'Nothing'),
          'Approved by': rollout.approvals.map(({ by }) => by).join(', ') || (stated && 'Nobody'),
          Families: summary.families > 0 && count(summary.families),
          'Leak tests passed': summary.testsPassed > 0 && count(summary.testsPassed),
          'Live traffic': summary.counts && withTimes(capitalize(summary.counts.summary)),
          'Not members': others.filter(Boolean).join(', '),
          Caveats: lines('note'),
          Limits: lines('limit'),
        }}
      />
      {caveats('warning').map(({ kind, subject, detail, by }, index) =>
        // That detail begins with an operator's name, which must keep its case.
        subject === 'approval' ? (
          <Notice key={index} tone="warn" title="The approval may not be independent">
            {detail}
          </Notice>
        ) : (
          <Notice key={index} tone="warn" title={`${capitalize(kind)}${by && ` by ${by}`}: ${subject}`}>
            {capitalize(detail)}
            <CurrentAnswer kind={kind} subject={subject} />
          </Notice>
        ),
      )}
      {discrepancies(rollout, summary).map((note) => (
        <small key={note}>{note}</small>
      ))}
    </div>
  )
}

function CurrentAnswer(caveat: { kind: string; subject: string }) {
  const page = whereToLook(caveat)
  return (
    page && (
      <div>
        <Link to={page.to}>{page.label}</Link>
      </div>
    )
  )
}

/** Beside a verdict, only that has a colour. */
const namedColumns = (hasVerdict: boolean): Column<CertificateAgent>[] => [
  {
    header: 'Agent',
    cell: ({ uid, name }) =>
      name ? (
        <Link to={paths.agent(uid)} title={name}>
          {name}
        </Link>
      ) : (
        <code>{uid}</code>
      ),
  },
  { header: 'Listed as', cell: (agent) => (hasVerdict ? namedKind(agent).label : <Badge {...namedKind(agent)} />) },
  { header: 'Role', cell: ({ family, role }) => [family, role].filter(Boolean).join('/') },
  {
    header: 'Status then',
    layout: 'wrap',
    cell: ({ status, detail }) => <Message text={`${bucketLabel(status)}${detail && ` (${detail})`}`} />,
  },
]

/** The agents that the certificate does not count as running the revision. */
function Named({ summary }: { summary: CertificateSummary }) {
  const { named } = summary
  const more = namedTotal(summary) - BigInt(named.length)
  return (
    <>
      {named.length > 0 && (
        <LongTable
          label="Named agents"
          rows={named}
          columns={namedColumns(Boolean(summary.counts?.headline))}
          rowId={({ uid }) => uid}
          step={NAMED_SHOWN}
        />
      )}
      {more > 0n && <p className="pager muted">The download names {plural(more, 'more agent')}.</p>}
    </>
  )
}
