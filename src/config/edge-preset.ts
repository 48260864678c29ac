/** What `hypercache edge` and the option `edge: true` imply: `virtual-nodes 0`, and that there are seeds. */
import type { Config } from './config.ts'
import { findDirective } from './directives.ts'

/** Overrides `virtual-nodes` from a file or the environment, which may be shared with data nodes. Returns errors. */
export function edgePreset(config: Config): string[] {
  if (config.source('virtual-nodes') === 'flag' && config.number('virtual-nodes') > 0)
    return ['--virtual-nodes: an edge node stores no data. Remove this setting, or start a data node']
  if (!config.is('mesh')) return ['mesh: an edge node forwards requests to a mesh. Use mesh yes']
  if (config.list('seeds').length === 0)
    return [
      'an edge node needs --seeds HOST:PORT: the bus port of a data node, or a load balancer in front of them',
    ]
  config.assign(findDirective('virtual-nodes')!, '0', 'flag')
  return []
}
