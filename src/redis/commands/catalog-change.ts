/**
 * Lets commands that change the users or the functions run on the one node that orders such changes
 * (catalogs/ordered-changes.ts).
 */
import type { CatalogChange } from '../session/node-state.ts'
import type { Call } from './call.ts'

/** `apply` makes the change and writes the reply. It is not called if the request is sent to the primary, or refused. */
export function changeCatalog(
  { args, mayBlock, node, session }: Call,
  change: Pick<CatalogChange, 'apply' | 'catalog' | 'name'> & Partial<CatalogChange>,
): void {
  if (node.catalogOrder === null) return change.apply()
  const request = ['request', args.bytes.subarray(args.requestStart, args.requestEnd)] as const
  node.catalogOrder.change({ session, mayWait: mayBlock, request, ...change })
}
