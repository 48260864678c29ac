/*
 * Differential fuzzer: sends the same random commands to a real Redis and to this server, then compares every reply and
 * all stored data.
 *
 * Each sequence has its own seed and starts with empty servers, so it can be reproduced in isolation. Many sequences
 * are sent in one write. A failing sequence is rerun alone and shrunk for as long as the difference persists.
 */

import { type Comparison, difference, EXACT, scaleTolerance } from '../../support/comparison.ts'
import { Prng, seedOf } from '../../support/prng.ts'
import type { ServerKind } from '../../support/real-redis.ts'
import { type Argument, encodeRequest, type Reply, showCommand } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { ALLOWED } from './allowed.ts'
import { KEYS_STORED, LEX_KEYS, MEMBERS } from './generators.ts'
import { GRAMMAR, MILLISECONDS, REDIS_8_GRAMMAR, type Rule, VALKEY_GRAMMAR } from './grammar.ts'
import { STREAM_GRAMMAR, STREAM_KEYS, streamSetup } from './stream-grammar.ts'

export interface Command {
  readonly argv: readonly Argument[]
  readonly comparison: Comparison
}

export interface Finding {
  readonly seed: number
  readonly protocol: 2 | 3
  readonly commands: readonly Command[]
  readonly text: string
}

const COMMANDS_MIN = 20
const COMMANDS_MAX = 60
const MUTATION_CHANCE = 0.03
const STREAMS_CHANCE = 0.15
/** Servers cache the time rather than reading the clock for every command. */
const CACHED_TIME_MS = 100
/**
 * The only commands mutated against newer servers. Those servers changed the errors of older commands, while ours match
 * Redis 7.4.
 */
const NEWER_COMMANDS = /^HP?EXPIRE|^HGETEX|^HSETEX|^DEL.|^MSETEX|^INCREX|^XDELEX|^XACKDEL/

/**
 * Set on both servers: encoding limits low enough for short sequences to exceed, and a high `hz`, because redis-server
 * checks timeouts only periodically.
 */
export const DIRECTIVES: readonly (readonly [name: string, value: string])[] = [
  ['hz', '500'],
  ['hash-max-listpack-entries', '8'],
  ['hash-max-listpack-value', '16'],
  ['set-max-intset-entries', '8'],
  ['set-max-listpack-entries', '6'],
  ['set-max-listpack-value', '16'],
  ['zset-max-listpack-entries', '8'],
  ['zset-max-listpack-value', '16'],
  ['list-max-listpack-size', '4'],
  ['hll-sparse-max-bytes', '90'],
  ['stream-node-max-entries', '5'],
  ['stream-node-max-bytes', '110'],
]

/**
 * redis-server's SORT does not clear errno before strtod, so it fails if an earlier command from any client left ERANGE
 * there. This no-op command clears it.
 */
const CLEAR_ERRNO: Command = { argv: ['ZADD', 'no-such-key', 'XX', '1', 'm'], comparison: EXACT }

function pickRule(random: Prng, rules: readonly Rule[]): Rule {
  let left = random.fraction() * rules.reduce((sum, rule) => sum + rule.weight, 0)
  for (const rule of rules) {
    left -= rule.weight
    if (left < 0) return rule
  }
  return rules.at(-1)!
}

/** The commands of one sequence: a pure function of its seed. */
export function sequenceOf(seed: number, oracle: ServerKind = 'redis-7'): Command[] {
  const random = new Prng(seed)
  if (oracle !== 'redis-7')
    return generateCommands(random, oracle === 'valkey-9' ? VALKEY_GRAMMAR : REDIS_8_GRAMMAR, NEWER_COMMANDS)
  return random.chance(STREAMS_CHANCE) ? streamSequence(random) : generateCommands(random, GRAMMAR)
}

export function streamSequence(random: Prng): Command[] {
  return [
    ...streamSetup(random).map((argv) => ({ argv, comparison: EXACT })),
    ...generateCommands(random, STREAM_GRAMMAR),
    ...STREAM_KEYS.map(
      (key): Command => ({
        argv: ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'],
        comparison: { how: 'stream-state' },
      }),
    ),
  ]
}

function generateCommands(random: Prng, rules: readonly Rule[], mutable = /./): Command[] {
  const commands: Command[] = []
  for (let left = random.between(COMMANDS_MIN, COMMANDS_MAX); left > 0; left--) {
    const rule = pickRule(random, rules)
    const argv = rule.template.generate(random)
    if (/^SORT/.test(String(argv[0]))) commands.push(CLEAR_ERRNO)
    const isMutated =
      random.chance(MUTATION_CHANCE) && mutable.test(String(argv[0])) && canMutate(argv, rule.comparison)
    commands.push({ argv: isMutated ? mutate(argv, random) : argv, comparison: rule.comparison })
  }
  return commands
}

/** Whether a command is safe to mutate: it must never store a random result or block forever. */
function canMutate(argv: readonly Argument[], comparison: Comparison): boolean {
  const name = String(argv[0])
  // Replacing the idle time with a small number would make the reply depend on the clock.
  if (comparison.how === 'stream-state') return !/CLAIM|PENDING/.test(name)
  // Valkey 9.1 does not validate the FIELDS keyword.
  if (/^HPERSIST$|^HGETDEL$/.test(name)) return false
  const isLex = LEX_KEYS.includes(String(argv[1]))
  return comparison.how === 'exact' && !isLex && name !== 'SPOP' && !/^B[LRZ]/.test(name)
}

const JUNK: readonly Argument[] = [
  '',
  '0',
  '-1',
  'NX',
  'x',
  'LIMIT',
  'COUNT',
  '\x00',
  '99999999999999999999',
  'GET',
]

/** Corrupts the command's arguments: wrong count, wrong options or wrong order. */
function mutate(argv: readonly Argument[], random: Prng): Argument[] {
  const broken = [...argv]
  const at = random.between(1, broken.length)
  const how = random.below(4)
  if (how === 0) broken.splice(at, 1)
  else if (how === 1) broken.splice(at, 0, random.pick(JUNK))
  else if (how === 2 && at < broken.length) broken[at] = random.pick(JUNK)
  else broken.push(broken[at] ?? random.pick(JUNK))
  // Valkey 9.1 would treat this argument as both the key and the FIELDS keyword.
  return broken[1] === 'FIELDS' ? [...argv] : broken
}

/** Commands that empty the server before each sequence. Their replies are compared too, except that of HELLO. */
function setupCommands(protocol: 2 | 3): Command[] {
  return [
    { argv: ['DISCARD'], comparison: { how: 'ignore' } },
    { argv: ['UNWATCH'], comparison: EXACT },
    { argv: ['HELLO', String(protocol)], comparison: { how: 'type' } },
    { argv: ['SELECT', '0'], comparison: EXACT },
    { argv: ['FLUSHALL'], comparison: EXACT },
  ]
}

/** Reads all stored data. Commands that do not fit the type return the same error on both. */
function dumpCommands(oracle: ServerKind): Command[] {
  const commands: Command[] = [
    { argv: ['DISCARD'], comparison: EXACT },
    { argv: ['DBSIZE'], comparison: EXACT },
    { argv: ['KEYS', '*'], comparison: { how: 'unordered' } },
  ]
  for (const key of KEYS_STORED) {
    commands.push(
      { argv: ['TYPE', key], comparison: EXACT },
      // Newer servers use different encodings.
      { argv: ['OBJECT', 'ENCODING', key], comparison: oracle === 'redis-7' ? EXACT : { how: 'type' } },
      { argv: ['PTTL', key], comparison: MILLISECONDS },
      { argv: ['GET', key], comparison: EXACT },
      { argv: ['LRANGE', key, '0', '-1'], comparison: EXACT },
      { argv: ['HGETALL', key], comparison: { how: 'pairs' } },
      { argv: ['SMEMBERS', key], comparison: { how: 'unordered' } },
      { argv: ['ZRANGE', key, '0', '-1', 'WITHSCORES'], comparison: EXACT },
    )
  }
  for (const key of oracle === 'valkey-9' ? KEYS_STORED : [])
    commands.push({
      argv: ['HPTTL', key, 'FIELDS', String(MEMBERS.length), ...MEMBERS],
      comparison: MILLISECONDS,
    })
  commands.push({ argv: ['SELECT', '1'], comparison: EXACT }, { argv: ['DBSIZE'], comparison: EXACT })
  return commands
}

export function encode(commands: readonly Command[]): Buffer {
  return Buffer.concat(commands.map((command) => encodeRequest(command.argv)))
}

/** The first difference between two lists of replies, with its command; undefined if there is none. */
export function compareReplies(
  commands: readonly Command[],
  ours: readonly Reply[],
  theirs: readonly Reply[],
): string | undefined {
  let queued: Command[] = []
  for (const [at, command] of commands.entries()) {
    const [mine, other] = [ours[at], theirs[at]]
    if (mine === undefined || other === undefined) {
      return mine === other
        ? undefined
        : `${showCommand(command.argv)}\n  no answer from ${mine === undefined ? 'ours' : 'theirs'}`
    }
    const isExec = /^exec$/i.test(String(command.argv[0])) && typeof mine.value !== 'string'
    const found = isExec ? compareExec(queued, mine, other) : differs(command, mine, other)
    if (found !== undefined) return `${showCommand(command.argv)}   (command ${at + 1})\n  ${found}`
    if (other.type === 'status' && other.value === 'QUEUED') queued.push(command)
    else if (/^(exec|discard)$/i.test(String(command.argv[0]))) queued = []
  }
  return undefined
}

function compareExec(queued: readonly Command[], ours: Reply, theirs: Reply): string | undefined {
  if (ours.type !== theirs.type || ours.value.length !== theirs.value.length) return difference(ours, theirs)
  for (const [at, command] of queued.entries()) {
    const found = differs(command, ours.value[at] as Reply, theirs.value[at] as Reply)
    if (found !== undefined) return `queued: ${showCommand(command.argv)}\n  ${found}`
  }
  return undefined
}

function differs(command: Command, ours: Reply, theirs: Reply): string | undefined {
  const isQueued = ours.value === 'QUEUED' || theirs.value === 'QUEUED'
  const found = difference(ours, theirs, isQueued ? EXACT : command.comparison)
  if (found === undefined) return undefined
  return ALLOWED.some((one) => one.covers(command.argv, ours, theirs)) ? undefined : found
}

/**
 * Scales time tolerances. Both servers ran every command within a window of `seconds`, so times in their replies differ
 * by at most that.
 */
function scaleTolerances(commands: readonly Command[], seconds: number): Command[] {
  return commands.map(({ argv, comparison }) => ({ argv, comparison: scaleTolerance(comparison, seconds) }))
}

export class Differential {
  private readonly ours: RespSocket
  private readonly theirs: RespSocket
  readonly oracle: ServerKind

  constructor(ours: RespSocket, theirs: RespSocket, oracle: ServerKind) {
    this.oracle = oracle
    this.ours = ours
    this.theirs = theirs
  }

  /** `others`: the other nodes of a mesh. */
  async prepare(others: readonly RespSocket[] = []): Promise<void> {
    for (const socket of [this.ours, this.theirs, ...others]) {
      for (const [name, value] of DIRECTIVES) {
        const reply = await socket.call('CONFIG', 'SET', name, value)
        if (reply.type !== 'status') throw new Error(`CONFIG SET ${name}: ${String(reply.value)}`)
      }
    }
  }

  /** Runs sequences [first, last) in one write. Returns the first failing sequence, shrunk. */
  async runBatch(baseSeed: number, first: number, last: number): Promise<Finding | undefined> {
    const sequences: { seed: number; protocol: 2 | 3; commands: Command[]; whole: Command[] }[] = []
    for (let index = first; index < last; index++) {
      const seed = seedOf(baseSeed, index)
      const protocol = index % 2 === 0 ? 2 : 3
      const commands = sequenceOf(seed, this.oracle)
      sequences.push({
        seed,
        protocol,
        commands,
        whole: [...setupCommands(protocol), ...commands, ...dumpCommands(this.oracle)],
      })
    }
    const [ours, theirs, seconds] = await this.exchange(sequences.flatMap((sequence) => sequence.whole))
    let at = 0
    for (const { seed, protocol, commands, whole } of sequences) {
      const end = at + whole.length
      const text = compareReplies(scaleTolerances(whole, seconds), ours.slice(at, end), theirs.slice(at, end))
      if (text !== undefined) return this.shrink({ seed, protocol, commands, text })
      at = end
    }
    return undefined
  }

  /** Runs one list of commands on empty servers; returns the difference, or undefined. */
  async runAlone(commands: readonly Command[], protocol: 2 | 3): Promise<string | undefined> {
    const whole = [...setupCommands(protocol), ...commands, ...dumpCommands(this.oracle)]
    const [ours, theirs, seconds] = await this.exchange(whole)
    return compareReplies(scaleTolerances(whole, seconds), ours, theirs)
  }

  private async exchange(commands: readonly Command[]): Promise<[Reply[], Reply[], seconds: number]> {
    const bytes = encode(commands)
    const startMs = Date.now()
    this.ours.send(bytes)
    this.theirs.send(bytes)
    const replies = await Promise.all([this.ours.take(commands.length), this.theirs.take(commands.length)])
    return [...replies, Math.ceil((Date.now() - startMs + CACHED_TIME_MS) / 1000)]
  }

  /** Removes ever smaller runs of commands, from halves down to single commands, while the difference persists. */
  private async shrink(found: Finding): Promise<Finding> {
    let { commands, text } = found
    const reproduced = await this.runAlone(commands, found.protocol)
    if (reproduced === undefined) return { ...found, text: `${text}\n  (not seen again when run alone)` }
    for (let size = Math.ceil(commands.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let at = 0; at < commands.length;) {
        const fewer = [...commands.slice(0, at), ...commands.slice(at + size)]
        const remainingDifference = await this.runAlone(fewer, found.protocol)
        if (remainingDifference === undefined) at += size
        else {
          commands = fewer
          text = remainingDifference
        }
        if (this.ours.isClosed || this.theirs.isClosed) return { ...found, commands, text }
      }
    }
    return { ...found, commands, text }
  }
}

/** Formats a difference for humans. The command lines can be pasted into redis-cli. */
export function report(found: Finding): string {
  const lines = found.commands.map((command) => `    ${showCommand(command.argv)}`)
  return `sequence ${found.seed} (RESP${found.protocol})\n  ${found.text}\n  smallest sequence that differs:\n${lines.join('\n')}`
}
