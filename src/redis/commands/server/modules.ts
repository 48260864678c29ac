/**
 * The built-in features that Redis provides as modules. Libraries look for them in MODULE LIST or INFO before they use
 * their commands.
 */
import type { Call } from '../call.ts'

/** 20800 stands for version 2.8.0, which accompanies Redis 7.4. */
const MODULES = [{ name: 'ReJSON', version: 20800 }] as const

export function moduleList({ reply }: Call): void {
  reply.array(MODULES.length)
  for (const { name, version } of MODULES) {
    reply.map(4)
    reply.bulkText('name')
    reply.bulkText(name)
    reply.bulkText('ver')
    reply.integer(version)
    reply.bulkText('path')
    reply.bulkText('built-in')
    reply.bulkText('args')
    reply.array(0)
  }
}

export function moduleLines(): string[] {
  return MODULES.map(
    ({ name, version }) => `module:name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`,
  )
}
