/** Field checks and frame shapes that several verbs share. */
import { isCount } from '../../../gossip/index.ts'
import { bodyBytesMax, longBodyBytesMax } from '../frame.ts'
import { tuple } from '../verb-spec.ts'

export const isFingerprint = isCount
export const bytesOnly = { fields: [], bodyBytesMax } as const
export const contexts = { fields: tuple<[number: number]>(isCount), bodyBytesMax, reply: undefined }
export const values = { fields: [], bodyBytesMax: longBodyBytesMax } as const
