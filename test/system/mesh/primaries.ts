/*
 * Looks up the primary of each key, as seen by one node of the mesh.
 */
import type { MeshMember } from '../../support/mesh-processes.ts'
import type { Reply } from '../../support/reply.ts'

/** The name of the primary of each key. */
export async function primariesOf(member: MeshMember, keys: readonly string[]): Promise<string[]> {
  const client = await member.connect()
  const names: string[] = []
  for (const key of keys) {
    const reply = await client.call('MESH', 'EXPLAIN', key)
    const flat = (reply.value as readonly Reply[]).map(({ value }) => String(value))
    names.push(flat[flat.indexOf('primary') + 1]!)
  }
  client.destroy()
  return names
}

export async function keysWithPrimary(
  member: MeshMember,
  keys: readonly string[],
  requester: MeshMember,
): Promise<string[]> {
  const names = await primariesOf(requester, keys)
  return keys.filter((_, i) => names[i] === member.name)
}
