/**
 * LATENCY: reports latency spikes (session/latency-monitor) and per-command latency histograms (session/statistics).
 */

import type { LatencyEvent, LatencyMonitor, LatencySample } from '../../stats/latency-monitor.ts'
import type { Call } from '../call.ts'
import { ADMIN, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import { commandTableOf } from '../command-table.ts'
import { writeHelp } from '../help-lines.ts'
import { printable } from '../printable.ts'

const HELP: readonly string[] = [
  'DOCTOR',
  '    Return a human readable latency analysis report.',
  'GRAPH <event>',
  '    Return an ASCII latency graph for the <event> class.',
  'HISTORY <event>',
  '    Return time-latency samples for the <event> class.',
  'LATEST',
  '    Return the latest latency samples for all events.',
  'RESET [<event> ...]',
  '    Reset latency data of one or more <event> classes.',
  '    (default: reset all data for all event classes)',
  'HISTOGRAM [COMMAND ...]',
  '    Return a cumulative distribution of latencies in the format of a histogram for the specified command names.',
  '    If no commands are specified then all histograms are replied.',
]

function latest(call: Call): void {
  const { reply, node } = call
  reply.array(node.latency.eventCount)
  for (const event of node.latency.events()) {
    reply.array(4)
    reply.bulkText(event.name)
    reply.integer(event.latest.unixSeconds)
    reply.integer(event.latest.ms)
    reply.integer(event.maxMs)
  }
}

function history(call: Call): void {
  const { args, reply, node } = call
  const samples = node.latency.event(args.text(2))?.samples() ?? []
  reply.array(samples.length)
  for (const sample of samples) {
    reply.array(2)
    reply.integer(sample.unixSeconds)
    reply.integer(sample.ms)
  }
}

function reset(call: Call): void {
  const { args, reply, node } = call
  if (args.count === 2) {
    reply.integer(node.latency.resetAll())
    return
  }
  let count = 0
  for (let i = 2; i < args.count; i++) if (node.latency.reset(args.text(i))) count++
  reply.integer(count)
}

function graph(call: Call): void {
  const { args, reply, node } = call
  const event = node.latency.event(args.text(2))
  if (event === undefined) reply.error(`ERR No samples available for event '${printable(args, 2)}'`)
  else reply.verbatim('txt', latencyGraph(event, Math.floor(call.nowMs / 1000)))
}

function doctor(call: Call): void {
  call.reply.verbatim('txt', latencyReport(call.node.latency, Math.floor(call.nowMs / 1000)))
}

function histogram(call: Call): void {
  const { args, reply, node } = call
  const table = commandTableOf(call)
  const requested: CommandSpec[] = []
  if (args.count === 2) requested.push(...table.byNumber)
  for (let i = 2; i < args.count; i++) {
    const row = table.named(args.text(i))
    if (row !== undefined) requested.push(row, ...row.subcommands)
  }
  const { statistics, config } = node
  const isOn = config.is('latency-tracking')
  const specs = requested.filter((row) => isOn && statistics.calls[row.number]! > 0)
  reply.map(specs.length)
  for (const row of specs) {
    reply.bulkText(row.fullName)
    reply.map(2)
    // In a mesh a write mostly waits for other nodes, so the histogram covers the time until the reply.
    const measured = node.router === null ? undefined : statistics.responseTimes.histogramOf(row.fullName)
    reply.bulkText('calls')
    reply.integer(measured?.calls ?? statistics.calls[row.number]!)
    reply.bulkText('histogram_usec')
    const steps = measured?.steps ?? statistics.histogram(row.number)
    reply.map(steps.length)
    for (const step of steps) {
      reply.integer(step.upToUs)
      reply.integer(step.calls)
    }
  }
}

function help(call: Call): void {
  writeHelp(call.reply, 'LATENCY', HELP)
}

const COLUMNS = 80
const ROWS = 4
const STEP_MARKS = '_o#'
const FULL_MARK = '|'
const LABEL_MARGIN_ROWS = 1

/**
 * Renders the ASCII chart for LATENCY GRAPH: one column per sample, four rows of three levels each, and each sample's
 * age below.
 */
export function latencyGraph(event: LatencyEvent, nowSeconds: number): string {
  const samples = event.samples()
  const high = Math.max(...samples.map((sample) => sample.ms))
  const low = Math.min(...samples.map((sample) => sample.ms))
  const charts: string[] = []
  for (let at = 0; at < samples.length; at += COLUMNS) {
    charts.push(chart(samples.slice(at, at + COLUMNS), low, high, nowSeconds))
  }
  const title = `${event.name} - high ${high} ms, low ${low} ms (all time high ${event.maxMs} ms)`
  return `${title}\n${'-'.repeat(COLUMNS)}\n${charts.join('\n')}`
}

function chart(samples: readonly LatencySample[], low: number, high: number, nowSeconds: number): string {
  const steps = samples.map((sample) => stepOf(sample.ms, low, high))
  const labels = samples.map((sample) => age(Math.max(0, nowSeconds - sample.unixSeconds)))
  const lines: string[] = []
  for (let row = 0; row < ROWS; row++) lines.push(steps.map((step) => markAt(step, row)).join(''))
  for (let row = 0; row < LABEL_MARGIN_ROWS; row++) lines.push(' '.repeat(samples.length))
  const labelRows = Math.max(...labels.map((label) => label.length))
  for (let row = 0; row < labelRows; row++) lines.push(labels.map((label) => label[row] ?? ' ').join(''))
  return lines.map((line) => `${line}\n`).join('')
}

function stepOf(ms: number, low: number, high: number): number {
  const count = ROWS * STEP_MARKS.length
  const span = high === low ? 1 : high - low
  return Math.min(count - 1, Math.floor(((ms - low) * count) / span))
}

function markAt(step: number, row: number): string {
  const mark = step - (ROWS - row - 1) * STEP_MARKS.length
  if (mark < 0) return ' '
  return mark < STEP_MARKS.length ? STEP_MARKS[mark]! : FULL_MARK
}

function age(seconds: number): string {
  if (seconds < 60) return `${seconds}s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`
  return seconds < 86400 ? `${Math.floor(seconds / 3600)}h` : `${Math.floor(seconds / 86400)}d`
}

const MONITOR_DISABLED =
  'The latency monitor is off. Turn it on with CONFIG SET latency-monitor-threshold <milliseconds>: events that take that ' +
  'long or longer are then recorded.\n'
const NO_SPIKES = 'Nothing has been slow: no event reached latency-monitor-threshold.\n'

const ADVICE: readonly (readonly [event: string, advice: string])[] = [
  ['command', 'SLOWLOG GET shows the slow requests and the clients that sent them.'],
  [
    'command',
    'Split commands that process a whole large value (DEL, LRANGE 0 -1, SORT, KEYS) into steps, or use UNLINK and SCAN.',
  ],
  ['expire-del', 'A large value has expired, and its removal took long. Split it over several keys.'],
  ['expire-cycle', 'Many keys expire at the same time. Add random jitter to their TTLs.'],
]

/** Builds the LATENCY DOCTOR report: statistics for each event, then advice for the events that occurred. */
export function latencyReport(monitor: LatencyMonitor, nowSeconds: number): string {
  if (monitor.eventCount === 0) return monitor.thresholdMs === 0 ? MONITOR_DISABLED : NO_SPIKES
  const events = [...monitor.events()]
  const lines = ['Latency spikes were recorded for these events:', '']
  for (const [i, event] of events.entries()) lines.push(`${i + 1}. ${summarizeEvent(event, nowSeconds)}`)
  const advice = ADVICE.filter(([name]) => monitor.event(name) !== undefined)
  if (advice.length > 0) lines.push('', 'Recommendations:', '')
  for (const [, text] of advice) lines.push(`- ${text}`)
  return `${lines.join('\n')}\n`
}

function summarizeEvent(event: LatencyEvent, nowSeconds: number): string {
  const samples = event.samples()
  const count = samples.length
  const average = samples.reduce((sum, { ms }) => sum + ms, 0) / count
  const deviation = samples.reduce((sum, { ms }) => sum + Math.abs(ms - average), 0) / count
  const periodSeconds = Math.max(1, nowSeconds - samples[0]!.unixSeconds) / count
  return (
    `${event.name}: ${count} latency spikes (average ${Math.round(average)}ms, mean deviation ` +
    `${Math.round(deviation)}ms, period ${periodSeconds.toFixed(2)} sec). Worst all time event ${event.maxMs}ms.`
  )
}

const COMMON = {
  flags: ADMIN | NOSCRIPT | LOADING | STALE,
  group: 'server',
  since: '2.8.13',
  isOpenToConfinedUsers: true,
} as const

export const latencyCommand: Command = {
  name: 'latency',
  arity: -2,
  flags: 0,
  group: 'server',
  since: '2.8.13',
  complexity: 'Depends on subcommand',
  syntax: '',
  summary: 'Returns information about latency',
  subcommands: [
    {
      ...COMMON,
      name: 'latest',
      arity: 2,
      serve: latest,
      tips: ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'],
      complexity: 'O(1)',
      syntax: '',
      summary: 'Returns the latest sample of every event',
    },
    {
      ...COMMON,
      name: 'history',
      arity: 3,
      serve: history,
      tips: ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'],
      complexity: 'O(1)',
      syntax: 'event',
      summary: 'Returns the latency samples of an event',
    },
    {
      ...COMMON,
      name: 'reset',
      arity: -2,
      serve: reset,
      tips: ['request_policy:all_nodes', 'response_policy:agg_sum'],
      complexity: 'O(1)',
      syntax: '[event [event ...]]',
      summary: 'Resets the latency samples of events',
    },
    {
      ...COMMON,
      name: 'graph',
      arity: 3,
      serve: graph,
      tips: ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'],
      complexity: 'O(1)',
      syntax: 'event',
      summary: 'Returns an ASCII latency graph for an event',
    },
    {
      ...COMMON,
      name: 'doctor',
      arity: 2,
      serve: doctor,
      tips: ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'],
      complexity: 'O(1)',
      syntax: '',
      summary: 'Returns a latency analysis with recommendations',
    },
    {
      ...COMMON,
      name: 'histogram',
      arity: -2,
      serve: histogram,
      tips: ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'],
      since: '7.0.0',
      complexity: 'O(N) for N commands',
      syntax: '[command [command ...]]',
      summary: 'Returns latency histograms per command',
    },
    {
      name: 'help',
      arity: 2,
      flags: LOADING | STALE,
      group: 'server',
      serve: help,
      since: '2.8.13',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Lists the subcommands of LATENCY',
    },
  ],
}
