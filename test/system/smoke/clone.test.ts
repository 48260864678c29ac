/* Runs `npm start` in a copy of the sources in which nothing has been built yet. Unlike the README's test, it needs no root. */
import test, { after } from 'node:test'
import { copyOfTree, removeTree } from '../namespaces/page-runner.ts'
import { smokeTest } from './smoke-test.ts'

const directory = copyOfTree()
after(() => removeTree(directory))

for (const tuning of ['yes', 'no']) {
  test(`npm start serves with HYPERCACHE_TUNING=${tuning}`, async () => {
    await smokeTest(['npm', '--prefix', directory, 'start', '--'], { HYPERCACHE_TUNING: tuning })
  })
}
