import assert from 'node:assert/strict'
import test from 'node:test'
import {
  Announcements,
  type AnnouncementsDeps,
  type TopicFields,
} from '../../../src/transport/announcements.ts'
import type { Link } from '../../../src/transport/link.ts'

type Fields = readonly unknown[]
type Handler = (from: { peer: object }, frame: { fields: Fields }) => void

/** A node with one topic, and with at most one link, to the peer `P`. */
class AnnouncingNode {
  space: TopicFields<'space'> = [false, false]
  acceptsFrames = true
  readonly sent: Fields[] = []
  readonly changes: (Fields | undefined)[] = []
  readonly announcements: Announcements
  readonly topic
  #link: Link | undefined
  #handler!: Handler

  constructor({ hasLink = true } = {}) {
    const handlers = { bind: (_name: string, handler: Handler) => (this.#handler = handler) }
    this.announcements = new Announcements({
      handlers: handlers as unknown as AnnouncementsDeps['handlers'],
      linkTo: () => this.#link,
      wake: () => {},
    })
    this.topic = this.announcements.register('space', {
      describe: () => this.space,
      onChange: (_peerId, values) => this.changes.push(values),
    })
    if (hasLink) this.replaceLink()
    this.announcements.onLinkUp('P')
  }

  replaceLink(): void {
    const send = (_verb: unknown, fields: Fields): boolean => {
      if (this.acceptsFrames) this.sent.push(fields[2] as Fields)
      return this.acceptsFrames
    }
    this.#link = { send } as unknown as Link
  }

  receive(version: number, values: Fields, { generation = 1, topic = 'space' } = {}): void {
    this.#handler({ peer: { id: 'P', generation } }, { fields: [topic, version, values] })
  }
}

const [ROOMY, FULL] = [
  [false, false],
  [true, false],
] as const

test('a value is sent on a new link, and afterward only when it has changed', () => {
  const node = new AnnouncingNode()
  node.topic.announce()
  node.announcements.onTick()
  node.space = FULL
  node.topic.announce()
  assert.deepEqual(node.sent, [ROOMY, FULL])
  node.replaceLink()
  node.announcements.onTick()
  assert.deepEqual(node.sent, [ROOMY, FULL, FULL])
})

test('a send that fails is repeated with the value at that time', () => {
  const node = new AnnouncingNode()
  node.acceptsFrames = false
  node.space = FULL
  node.topic.announce()
  node.announcements.onTick()
  node.space = [true, true]
  node.acceptsFrames = true
  node.announcements.onTick()
  node.announcements.onTick()
  assert.deepEqual(node.sent, [ROOMY, [true, true]])
})

test('a value that was overtaken is ignored, unless it is from another process', () => {
  const node = new AnnouncingNode()
  node.receive(8, ROOMY)
  node.receive(7, FULL)
  assert.deepEqual(node.changes, [ROOMY])
  node.receive(1, FULL, { generation: 2 })
  assert.deepEqual(node.changes, [ROOMY, FULL])
})

test('a record is dropped with its link, and a late frame does not bring it back', () => {
  const node = new AnnouncingNode()
  node.receive(1, FULL)
  node.announcements.onLinkDown('P')
  node.receive(2, FULL)
  assert.deepEqual(node.changes, [FULL, undefined])
})

test('unknown topics and malformed values are ignored', () => {
  const node = new AnnouncingNode()
  node.receive(1, FULL, { topic: 'constructor' })
  node.receive(2, [1, 'x'])
  node.receive(3, [true])
  assert.deepEqual(node.changes, [])
})

test('a node without links to announce on, such as an edge node, only receives', () => {
  const node = new AnnouncingNode({ hasLink: false })
  node.receive(1, FULL)
  node.announcements.onTick()
  assert.deepEqual([node.sent, node.changes], [[], [FULL]])
})
