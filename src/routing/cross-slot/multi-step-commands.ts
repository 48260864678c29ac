/**
 * Dispatches cross-node multi-key commands that can run in several steps. Others are refused with -CROSSSLOT: MSETNX
 * and blocking commands would need an atomic view of all their keys.
 */
import type { Args } from '../../../resp/index.ts'
import type { Spread } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { Session } from '../../session/session.ts'
import { isError, isNil } from '../forwarding/merge-replies.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import { sendSubRequest } from '../forwarding/sub-request-sender.ts'
import type { GatherParts } from '../scatter/gather-and-run.ts'
import { MovedElement, MovedMember } from './move-element.ts'
import { MultiStepRequest } from './multi-step.ts'
import { RenamedKey } from './rename.ts'
import { storeResult } from './store-result.ts'

type Begin = (parts: GatherParts, request: MultiStepRequest) => void

const BY_SPREAD: Partial<Record<Spread, Begin>> = {
  'to-first': storeResult,
  'to-last': storeResult,
  rename: (parts, request) => new RenamedKey(parts, request),
  element: (parts, request) =>
    request.row.name === 'smove' ? new MovedMember(parts, request) : new MovedElement(parts, request),
  'first-of': popFromFirst,
}

export function runInSteps(
  parts: GatherParts,
  session: Session,
  row: CommandRow,
  args: Args,
  keys: RequestKeys,
): void {
  BY_SPREAD[row.spread!]!(parts, new MultiStepRequest(session, row, args, keys.positions))
}

/**
 * Implements LMPOP and ZMPOP by trying the keys in argument order until one has elements. A key that gains elements
 * after it was tried is not revisited.
 */
function popFromFirst(parts: GatherParts, request: MultiStepRequest): void {
  const { args, keys, row } = request
  const refusal = parts.scratch.run({ ...request, entries: [] })
  parts.scratch.clear()
  if (isError(refusal)) return request.reply(refusal)
  const rest: Buffer[] = []
  for (let i = 2 + keys.length; i < args.count; i++) rest.push(args.copy(i))
  const tryNext = (number: number): void => {
    const key = keys[number]!
    sendSubRequest(parts, request, true, key, [row.name, '1', key, ...rest], (reply) => {
      const isLast = number === keys.length - 1
      if (isError(reply) || !isNil(reply) || isLast) request.reply(reply)
      else tryNext(number + 1)
    })
  }
  tryNext(0)
}
