/**
 * Dispatches cross-node multi-key commands that can run in several steps. Others are refused with -CROSSSLOT: MSETNX
 * and blocking commands would need an atomic view of all their keys. The strategies: 'to-first' and 'to-last' store a
 * result under the first or last key, 'rename' and 'element' move a whole value or one element, and 'first-of' pops
 * from the first non-empty key.
 */
import type { Args } from '../../../../resp/index.ts'
import type { CrossNodeStrategy } from '../../../redis/commands/command.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { Session } from '../../../redis/session/session.ts'
import { isError, isNil } from '../forwarding/merge-replies.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import { sendSubRequest } from '../forwarding/sub-request-sender.ts'
import type { GatherDeps } from '../scatter/gather-and-run.ts'
import { CrossNodeListMove, CrossNodeSetMove } from './move-element.ts'
import { MultiStepRequest } from './multi-step.ts'
import { CrossNodeRename } from './rename.ts'
import { storeResult } from './store-result.ts'

type MultiStepHandler = (deps: GatherDeps, request: MultiStepRequest) => void

const HANDLERS: Partial<Record<CrossNodeStrategy, MultiStepHandler>> = {
  'to-first': storeResult,
  'to-last': storeResult,
  rename: (deps, request) => new CrossNodeRename(deps, request),
  element: (deps, request) =>
    request.spec.name === 'smove'
      ? new CrossNodeSetMove(deps, request)
      : new CrossNodeListMove(deps, request),
  'first-of': popFromFirst,
}

export function runInSteps(
  deps: GatherDeps,
  session: Session,
  spec: CommandSpec,
  args: Args,
  keys: RequestKeys,
): void {
  HANDLERS[spec.crossNode!]!(deps, new MultiStepRequest(session, spec, args, keys.positions))
}

/**
 * Implements LMPOP and ZMPOP by trying the keys in argument order until one has elements. A key that gains elements
 * after it was tried is not revisited.
 */
function popFromFirst(deps: GatherDeps, request: MultiStepRequest): void {
  const { args, keys, spec } = request
  const refusal = deps.scratch.run({ ...request, entries: [] })
  deps.scratch.clear()
  if (isError(refusal)) return request.reply(refusal)
  const rest: Buffer[] = []
  for (let i = 2 + keys.length; i < args.count; i++) rest.push(args.copy(i))
  const tryNext = (keyIndex: number): void => {
    const key = keys[keyIndex]!
    sendSubRequest(deps, request, true, key, [spec.name, '1', key, ...rest], (reply) => {
      const isLast = keyIndex === keys.length - 1
      if (isError(reply) || !isNil(reply) || isLast) request.reply(reply)
      else tryNext(keyIndex + 1)
    })
  }
  tryNext(0)
}
