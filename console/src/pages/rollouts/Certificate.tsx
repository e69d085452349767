import { Code } from '@connectrpc/connect'
import { useMutation } from '@tanstack/react-query'
import { Download } from 'lucide-react'
import { call, exportCertificate, rpc } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import { POLL, useApi } from '../../api/query'
import { CertificateFormat, type CertificateSummary } from '../../gen/muster/v1/proof_pb'
import { capitalize, count, timestamp } from '../../model/format'
import { shellQuote } from '../../model/shell'
import { Button } from '../../ui/Button'
import { download } from '../../ui/download'
import { Loaded } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { Snippet } from '../../ui/Snippet'
import { toast } from '../../ui/toast'

const KEY_FILE = 'signing-key.pem'

async function certificateFile(rollout: string, format: CertificateFormat) {
  const parts = []
  for await (const { data } of exportCertificate(rollout, format)) parts.push(new Uint8Array(data))
  return parts
}

export function Certificate({ rollout }: { rollout: string }) {
  const query = useApi(rpc.getCertificate, { rollout }, { poll: POLL.never })
  const stem = `certificate-${rollout.replaceAll('/', '-')}`
  return (
    <Card
      title="Certificate"
      aside={
        query.data && (
          <>
            <Save label="JSON" name={`${stem}.json`} load={() => certificateFile(rollout, CertificateFormat.JSON)} />
            <Save label="HTML" name={`${stem}.html`} load={() => certificateFile(rollout, CertificateFormat.HTML)} />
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
              {summary.caveats.map(({ kind, subject, detail, by }, index) => (
                <Notice key={index} tone="warn" title={`${capitalize(kind)}${by && ` by ${by}`}: ${subject}`}>
                  {capitalize(detail)}
                </Notice>
              ))}
              <Summary summary={summary} />
              <p className="muted">
                The JSON is signed, and the HTML is a page to read. Give an auditor the public key by a separate route.
                Verifying needs no server:
              </p>
              <Snippet
                label="verify command"
                text={`muster rollout verify ${shellQuote(`${stem}.json`)} --key ${KEY_FILE}`}
              />
            </>
          )}
        </Loaded>
      )}
    </Card>
  )
}

function Summary({ summary }: { summary: CertificateSummary }) {
  const statuses = summary.statuses.map(({ status, agents }) => `${count(agents)} ${status}`).join(', ')
  return (
    <Facts
      facts={{
        Recorded: timestamp(summary.observedMs),
        Families: summary.families > 0 && count(summary.families),
        'Leak tests passed': summary.testsPassed > 0 && count(summary.testsPassed),
        Members: statuses || 'none',
        Exceptions: count(summary.exceptions),
        'Late joiners': count(summary.lateJoiners),
        Absent: summary.absent > 0n && count(summary.absent),
        'Left out': summary.leftOut > 0n && count(summary.leftOut),
        'Merkle root': <code>{summary.merkleRoot}</code>,
        'Signing key': <code>{summary.keyFingerprint}</code>,
      }}
    />
  )
}

function Save({ label, name, load }: { label: string; name: string; load: () => Promise<BlobPart[]> }) {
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
