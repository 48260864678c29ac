/*
 * Starts a gossip member in a child process and records its events.
 *
 * Tests wait for events rather than sleeping. On a timeout, the error lists all events received so far.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const PROGRAM = fileURLToPath(new URL('./gossip-member.ts', import.meta.url))
const DEADLINE_MS = 30_000

export interface MemberEvent {
  readonly type: string
  readonly id?: string
  readonly generation?: number
  readonly incarnation?: number
  readonly address?: string
}

const running = new Set<ChildProcessWithoutNullStreams>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export class GossipProcess {
  readonly id: string
  readonly events: MemberEvent[] = []
  address = ''
  generation = 0
  readonly exited: Promise<number | null>
  readonly #child: ChildProcessWithoutNullStreams
  #listeners: (() => void)[] = []
  #stderr = ''

  private constructor(id: string, seeds: readonly string[]) {
    this.id = id
    const child = spawn(process.execPath, ['--import', 'tsx', PROGRAM, id, ...seeds])
    this.#child = child
    running.add(child)
    child.stderr.on('data', (chunk) => (this.#stderr += chunk))
    createInterface(child.stdout).on('line', (line) => this.#onEvent(JSON.parse(line)))
    this.exited = new Promise((resolve) => {
      child.once('close', (code) => {
        running.delete(child)
        resolve(code)
      })
    })
  }

  static async start(id: string, seeds: readonly string[]): Promise<GossipProcess> {
    const member = new GossipProcess(id, seeds)
    const { address, generation } = await member.waitFor(
      (event) => event.type === 'listening',
      'that it listens',
    )
    member.address = address!
    member.generation = generation!
    return member
  }

  static async killAll(): Promise<void> {
    const ended = [...running].map((child) => new Promise((resolve) => child.once('close', resolve)))
    for (const child of running) child.kill('SIGKILL')
    await Promise.all(ended)
  }

  /** Resolves with the first matching event at index `from` or later, waiting for it if necessary. */
  waitFor(predicate: (event: MemberEvent) => boolean, what: string, from = 0): Promise<MemberEvent> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const received = this.events.map(({ type, id = '' }) => `${type} ${id}`).join(', ')
        reject(new Error(`${this.id} has not told ${what}, but: ${received}${this.#stderr}`))
      }, DEADLINE_MS)
      const check = (): void => {
        const found = this.events.slice(from).find(predicate)
        if (found === undefined) return
        clearTimeout(timer)
        this.#listeners = this.#listeners.filter((each) => each !== check)
        resolve(found)
      }
      this.#listeners.push(check)
      check()
    })
  }

  waitForEvent(type: string, id: string, from = 0): Promise<MemberEvent> {
    return this.waitFor((event) => event.type === type && event.id === id, `${type} ${id}`, from)
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  leave(): void {
    this.#child.stdin.write('leave\n')
  }

  #onEvent(event: MemberEvent): void {
    this.events.push(event)
    for (const check of this.#listeners) check()
  }
}
