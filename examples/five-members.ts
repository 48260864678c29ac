/**
 * The membership library alone, without a cache: five members on this machine find each other over UDP and TCP, lose one,
 * readmit it, and leave.
 *
 * It needs no running mesh. In your application, import from 'hypercache-mesh/gossip'.
 *
 *   node examples/five-members.ts
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type GossipEvent,
  type RunningMembership,
  startMembership,
  type UserMessage,
} from '../gossip/index.ts'

const PATIENCE_MS = 60_000
/** Shorter timeouts than a real network needs, so that the example runs quickly. */
const QUICK = {
  swim: { probeIntervalMs: 300, pingTimeoutMs: 150, suspicionMult: 3, gossipIntervalMs: 50 },
  timings: { tickMs: 200, rejoinDelayMs: 200 },
}

const startMs = performance.now()
function say(text: string): void {
  console.log(`${((performance.now() - startMs) / 1000).toFixed(1).padStart(5)} s  ${text}`)
}

async function until(isTrue: () => boolean): Promise<void> {
  for (const endMs = performance.now() + PATIENCE_MS; !isTrue(); await sleep(50)) {
    if (performance.now() > endMs) throw new Error('timed out waiting for the members')
  }
}

const messages: UserMessage[] = []
const sink = { receive: (message: UserMessage) => messages.push(message) }

function start(id: string, seeds: string[], port = 0, onEvent = (_: GossipEvent) => {}) {
  const cluster = 'five-members'
  return startMembership({ id, cluster, host: '127.0.0.1', port, seeds, sink, onEvent, ...QUICK })
}

/** Every member sees all others as up. The generation distinguishes a restarted member from its previous process. */
function areAllUp(members: readonly RunningMembership[]): boolean {
  const selves = members.map(({ membership }) => membership.self)
  return members.every(({ membership }) => {
    const up = membership.snapshot().members.filter(({ status }) => status === 'up')
    return selves.every((self) =>
      up.some(({ id, generation }) => id === self.id && generation === self.generation),
    )
  })
}

/** The events that ada received about eve's failure. */
const noticed = new Set<string>()
function watchEve(event: GossipEvent): void {
  const id = 'member' in event ? event.member.id : 'id' in event ? event.id : undefined
  if (id !== 'eve' || !/^(?:peer_suspect|peer_dead|member_removed)$/.test(event.type)) return
  if (!noticed.has(event.type)) say(`ada notices: ${event.type.replace('_', ' ')}: eve`)
  noticed.add(event.type)
}

const ada = await start('ada', [], 0, watchEve)
say(`ada listens on ${ada.address} and bootstraps the mesh`)
const members = [ada]
for (const id of ['bob', 'cy', 'dee', 'eve']) {
  const member = await start(id, [ada.address])
  members.push(member)
  say(`${id} listens on ${member.address} and joins through ada`)
}
await until(() => areAllUp(members))
say(`all 5 are up; the leader is ${ada.membership.snapshot().leader}`)

const eve = members.pop()!
await eve.close()
say('eve stops without notifying the others')
await until(() => noticed.has('peer_dead'))

members.push(await start('eve', [ada.address], Number(eve.address.split(':')[1])))
say('eve is restarted at the same address')
await until(() => areAllUp(members))
say('all 5 are up again')

ada.membership.send('eve', '/greetings', 'text', Buffer.from('welcome back'))
await until(() => messages.length > 0)
say(`eve has a message from ${messages[0]!.fromId}: ${Buffer.from(messages[0]!.payload)}`)
for (const member of members.reverse()) {
  await member.leave()
  say(`${member.membership.self.id} has left`)
}
