// Renders the Helm chart in examples/deploy.

import { execFile, spawnSync } from 'node:child_process'
import { promisify } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { ROOT } from '../../support/repository.ts'

export const NEEDS_HELM = {
  skip: spawnSync('helm', ['version']).error !== undefined && 'SKIPPED: helm is not installed',
}
/** Name prefix of all rendered objects. */
export const NAME = 'shop-hypercache'

export async function helm(args: readonly string[], values: object): Promise<string> {
  const running = promisify(execFile)('helm', [
    ...args,
    `${ROOT}examples/deploy/chart`,
    '--namespace=prod',
    '--values=-',
  ])
  running.child.stdin!.end(JSON.stringify(values))
  return (await running).stdout
}

/** Returns the rendered objects, keyed by kind and name suffix, such as `Service-peers`. */
export async function rendered(values: object, ...flags: string[]) {
  const objects = parseAllDocuments(await helm(['template', 'shop', ...flags], values)).map((doc) =>
    doc.toJS(),
  )
  return Object.fromEntries(objects.map((doc) => [`${doc.kind}${doc.metadata.name.replace(NAME, '')}`, doc]))
}

export type Release = Awaited<ReturnType<typeof rendered>>
