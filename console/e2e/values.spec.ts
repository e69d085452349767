import { writeFile } from 'node:fs/promises'
import type { Page } from '@playwright/test'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { act, button } from './support/console'
import { family } from './support/manifests'
import { start } from './support/process'
import { expect, test } from './support/test'

const manifest = (rows: string) =>
  family({
    spec: `variables: {by: k8s.cluster.name, ${rows}}`,
    exporter: 'otlp',
    exporterSettings: '{endpoint: "${var:endpoint}"}',
  })

/** Each file with its key and endpoint, or with its error. */
const FILES: [string | Buffer, [string, string] | string][] = [
  ['Cluster ID,Name,endpoint\nc1,eu,a:1\n', ['c1', 'a:1']],
  ['cluster,name,endpoint,Owner team\neu,x,-1,pay\n', ['eu', '-1']],
  ['```csv\n,cluster,Endpoint\n0,eu,"a,b"\n```\n', ['eu', 'a,b']],
  [Buffer.from('\uFEFFcluster\tendpoint\r\nzürich\t007\r\n', 'utf16le'), ['zürich', '007']],
  ['sep=;\r\ncluster;endpoint\r\nköln;0,5\r\n', ['köln', '0,5']],
  ['cluster,endpoint\neu,“a”\n', 'ine 2: column 2 has curly quotes'],
  [Buffer.from('cluster,endpoint\nköln,a\n', 'latin1'), 'ine 2 is not valid UTF-8'],
]

async function upload(page: Page, path: string) {
  await button(page, 'Import CSV').click()
  await page.getByLabel('Or choose a file').setInputFiles(path)
  await button(page.getByRole('dialog'), 'Import CSV').click()
}

test('the console and the CLI read a values file alike, also after a download', async ({ page, server }, info) => {
  const [values, yaml] = [info.outputPath('values.csv'), info.outputPath('family.yaml')]
  await writeFile(yaml, manifest('valuesFile: values.csv'))
  const apply = () => start('muster', ['apply', '-f', yaml, '--server', server.url]).ended()
  await server.apply(manifest('values: {first: {endpoint: x}}'))
  await page.goto('/families/logs/edit')
  await button(page, 'Variables').click()

  await act(page, 'Import CSV', {
    'Paste CSV, or cells from a spreadsheet': 'cluster_id,name,endpoint\nc1,eu,b',
    'Key column': 'name',
  })
  await expect(page.getByLabel('cluster_id of eu')).toHaveValue('c1')
  await button(page, 'Delete the variable cluster_id').click()
  await expect(page.getByLabel('cluster_id of eu')).toHaveCount(0)

  for (const [content, expected] of FILES) {
    await writeFile(values, content)
    const output = await apply()
    await upload(page, values)
    if (typeof expected === 'string') {
      expect(output).toContain(expected)
      await expect(page.getByRole('dialog')).toContainText(expected)
      await button(page.getByRole('dialog'), 'Cancel').click()
      continue
    }
    const [key, endpoint] = expected
    await expect(page.getByLabel(`endpoint of ${key}`)).toHaveValue(endpoint)
    const { revision } = await server.api(FamilyService).getFamily({ name: 'logs' })
    expect(revision?.variables?.rows).toMatchObject([{ key, values: { endpoint } }])
    const [saved] = await Promise.all([page.waitForEvent('download'), button(page, 'Download CSV').click()])
    await saved.saveAs(values)
    expect(await apply()).toContain('unchanged')
  }
})
