/*
 * Runs a script directly in the Lua engine, without a node, and returns the reply EVAL would give.
 */
import { createHash } from 'node:crypto'
import { Args, ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import { scriptEngine } from '../../../../src/redis/lua/index.ts'
import type { ScriptHost } from '../../../../src/redis/lua/redis/host.ts'
import { type Reply, ReplyParser } from '../../../support/reply.ts'

export const MB = 2 ** 20

const OK = Buffer.from('+OK\r\n')
/** Replies OK to every command. */
const HOST: ScriptHost = {
  limits: { memoryBytesMax: 256 * MB, keptBytes: 0, replyBytesMax: 256 * MB },
  replies: { bytes: OK, length: OK.length },
  call: () => 0,
  interruption: () => undefined,
}
const writer = new ReplyWriter(new SlabPool())

export function evaluate(script: string, host: Partial<ScriptHost> = {}): Reply {
  const sha = createHash('sha1').update(script, 'latin1').digest('hex')
  const program = scriptEngine.compileScript(sha, script)
  if (typeof program === 'string') return { type: 'error', value: program }
  writer.truncate(0)
  program.run({ ...HOST, ...host }, Args.from('EVALSHA', sha, 0), 0, writer)
  const parser = new ReplyParser()
  parser.feed(writer.bytes.subarray(0, writer.length))
  return parser.next()!
}

export function textOf(script: string, host?: Partial<ScriptHost>): string {
  return String(evaluate(script, host).value)
}
