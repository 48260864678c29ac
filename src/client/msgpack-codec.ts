/** The MessagePack codec. Only the Node.js client has it, because it would double the size of the `fetch` client. */
import { addExtension, Packr } from 'msgpackr'
import { PORTABLE_CODECS, type ValueCodec } from './codecs.ts'

let packr: Packr | undefined
const msgpack = (): Packr => (packr ??= newPackr())

export const NODE_CODECS: readonly ValueCodec[] = [
  ...PORTABLE_CODECS,
  {
    name: 'msgpack',
    encode: (value) => msgpack().pack(value),
    decode: (bytes) => msgpack().unpack(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)),
  },
]

function newPackr(): Packr {
  // Refuse other typed arrays: msgpackr would store one byte per element, followed by stale buffer contents.
  const WideArray = {
    [Symbol.hasInstance]: (value: unknown) => ArrayBuffer.isView(value) && !(value instanceof Uint8Array),
  }
  addExtension({
    Class: WideArray as never,
    write(value: object) {
      throw new Error(`it contains a ${value.constructor.name}: use a Buffer or a plain array`)
    },
  })
  return new Packr({ useRecords: false, variableMapSize: true, copyBuffers: true })
}
