/**
 * Entry point of the long-script worker thread. It restarts the script from the beginning, replays the replies to its
 * earlier calls from the journal, and forwards all later calls to the main thread.
 *
 * The replay is deterministic, because a script's only inputs are its arguments, its replies and the state of
 * `math.random`. The exception is a library that keeps state between function calls, which is detected by comparing a
 * hash of the calls (`fingerprint`) with that of the first run.
 */
import { parentPort, workerData } from 'node:worker_threads'
import { type Args, ReplyWriter, replyEnd, SlabPool } from '../../../resp/index.ts'
import { scriptEngine } from '../../redis/lua/index.ts'
import {
  HOST_CALLS,
  type HostCall,
  INTERRUPTED,
  type Program,
  type ScriptHost,
  type ScriptLimits,
} from '../../redis/lua/redis/host.ts'
import type { ScriptJob } from '../../redis/scripting/script.ts'
import {
  bufferOver,
  decodeArgs,
  ENDED,
  ENDED_WITH_COUNTED_ERROR,
  encodeArgs,
  GET_INTERRUPT_REASON,
  INTERRUPTION,
  ScriptChannel,
  WORKER,
} from './channel.ts'

type PostedJob = Omit<ScriptJob, 'request'> & { readonly request: Uint8Array }

const DIVERGED =
  'ERR Script stopped: it ran long, and called different commands when it was rerun in a thread.'

const channel = new ScriptChannel(WORKER, workerData.memory, workerData.port)

class ReplayHost implements ScriptHost {
  readonly limits: ScriptLimits
  readonly replies: { bytes: Buffer; length: number }
  isReplaying: boolean
  error: string | undefined
  readonly #fingerprint: number

  constructor({ fingerprint, journal, limits }: PostedJob) {
    this.limits = limits
    this.replies = { bytes: bufferOver(journal), length: 0 }
    this.isReplaying = journal.length > 0
    this.#fingerprint = fingerprint
  }

  call(kind: HostCall, args: Args, fingerprint: number): number {
    const { replies } = this
    const start = this.isReplaying ? replies.length : 0
    if (this.isReplaying) {
      replies.length = replyEnd(replies.bytes, start)
      this.isReplaying = replies.length < replies.bytes.length
      if (!this.isReplaying && fingerprint !== this.#fingerprint) this.error = DIVERGED
    } else {
      replies.bytes = this.#request(HOST_CALLS.indexOf(kind), encodeArgs(args))
      replies.length = replies.bytes.length
    }
    return this.error === undefined ? start : INTERRUPTED
  }

  interruption(): string | undefined {
    if (this.error === undefined && channel.isInterrupted)
      this.#request(GET_INTERRUPT_REASON, Buffer.alloc(0))
    return this.error
  }

  #request(tag: number, bytes: Buffer): Buffer {
    channel.send(tag, bytes)
    while (!channel.waitForTurn(Number.POSITIVE_INFINITY));
    const reply = channel.receive()
    if (channel.tag === INTERRUPTION) this.error = reply.toString('latin1')
    return reply
  }
}

function programOf({ body, kind, limits, name }: PostedJob): Program | string {
  if (kind === 'SCRIPT') return scriptEngine.compileScript(name, body)
  const host = { limits, isMeasured: false, log() {}, interruption: () => undefined }
  const library = scriptEngine.loadLibrary(body, host)
  if (typeof library === 'string') return library
  return library.functions.find((fn) => fn.name === name)?.program ?? DIVERGED
}

parentPort!.on('message', (job: PostedJob) => {
  const reply = new ReplyWriter(new SlabPool())
  reply.protocol = job.protocol
  const host = new ReplayHost(job)
  const program = programOf(job)
  scriptEngine.setRandomState(job.randomState)
  const isErrorCounted =
    typeof program !== 'string' && program.run(host, decodeArgs(bufferOver(job.request)), job.keyCount, reply)
  if (typeof program === 'string' || (host.isReplaying && host.error === undefined)) {
    reply.truncate(0)
    reply.error(typeof program === 'string' ? program : DIVERGED)
  }
  channel.send(isErrorCounted ? ENDED_WITH_COUNTED_ERROR : ENDED, reply.detach())
})
