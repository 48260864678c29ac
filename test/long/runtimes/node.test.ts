/*
 * The portable scenarios under Node.js, from dist. The GitHub workflow runs this file on Windows and macOS.
 */
import { join } from 'node:path'
import { nodeCommand } from '../../support/our-node.ts'
import { ROOT } from '../../support/packed.ts'
import { portableScenarios } from '../../system/runtimes/scenarios.ts'

portableScenarios({
  cli: [process.execPath, ...nodeCommand(true)],
  application: [process.execPath, join(ROOT, 'test/system/embedding/consumer/portable.mjs')],
})
