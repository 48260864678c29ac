/*
 * A fake peer that completes the handshake and then sends hand-crafted frames, including ones that no real node would
 * send.
 */

import { Buffer } from 'node:buffer'
import { FrameReader, frameBytesMax, HeaderCodec } from '../../../src/transport/frame.ts'
import { PROTOCOL, verbs } from '../../../src/transport/verbs.ts'
import type { Wire } from '../../../src/transport/wires.ts'
import { headerIn } from '../../support/frame-header.ts'
import type { TransportHarness } from './transport-harness.ts'

export class RawPeer {
  isUp = false
  isClosed = false
  readonly received: unknown[][] = []
  readonly #codec = new HeaderCodec()
  readonly #reader = new FrameReader(frameBytesMax)
  readonly #wire: Wire
  readonly #identity: { isEdge: boolean; linkSerial: number }

  constructor(harness: TransportHarness, to: string, identity = { isEdge: false, linkSerial: 1 }) {
    this.#identity = identity
    this.#wire = harness.network.wiresOf('x:1').dial(`${to}:7000`, {
      onOpen: () => this.send(verbs.hello.number, 0, this.helloFields()),
      onBytes: (chunk) => void this.#reader.onBytes(chunk, this),
      onDrain() {},
      onClosed: () => {
        this.isClosed = true
      },
    })
  }

  helloFields(): unknown[] {
    return [
      PROTOCOL,
      'test',
      'stranger',
      1,
      'x:1',
      this.#identity.linkSerial,
      '',
      '',
      this.#identity.isEdge,
      false,
      false,
      '',
      Buffer.alloc(16, 7),
      0,
      [],
    ]
  }

  onFrame(bytes: Buffer, start: number, end: number): boolean {
    const bodyAt = start + 2 + bytes.readUInt16BE(start)
    const header = headerIn(bytes, start + 2, bodyAt)!
    this.received.push([...header, Buffer.from(bytes.subarray(bodyAt, end))])
    if (header[0] === verbs.challenge.number)
      this.send(verbs.proof.number, 0, [
        Buffer.alloc(0),
        '',
        0,
        'joining',
        'none',
        true,
        false,
        [],
        [],
        [],
        [],
        [],
      ])
    if (header[0] === verbs.welcome.number) this.isUp = true
    return true
  }

  frameOf(verb: number, correlation: number, fields: unknown[], body = Buffer.alloc(0)): Buffer {
    const header = this.#codec.encode(verb, correlation, fields)
    const frame = Buffer.alloc(6 + header.length + body.length)
    frame.writeUInt32BE(2 + header.length + body.length)
    frame.writeUInt16BE(header.length, 4)
    frame.set(header, 6)
    body.copy(frame, 6 + header.length)
    return frame
  }

  send(verb: number, correlation: number, fields: unknown[], body = Buffer.alloc(0), times = 1): void {
    for (let count = 0; count < times; count++) this.write(this.frameOf(verb, correlation, fields, body))
  }

  write(bytes: Buffer): void {
    this.#wire.write(bytes)
  }
}
