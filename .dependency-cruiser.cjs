/**
 * Import rules for product code, checked by `npm run check`. They apply to type-only imports too.
 */
const { overrides } = require('./biome.json')
const { dependencies } = require('./package.json')

/**
 * The layers, lowest first. Each entry is the path prefix of a component. A file may import only from its own component and
 * from those on earlier lines.
 */
const LAYERS = [
  ['resp/', 'gossip/', 'src/assertion.ts', 'src/runtime.ts'],
  ['src/tuning/'],
  ['src/config/', 'src/log/', 'src/scheduling/', 'src/lua/', 'src/tracing/'],
  ['src/store/', 'src/transport/'],
  ['src/rdb/'],
  ['src/placement/', 'src/scripting/'],
  ['src/users/', 'src/stats/', 'src/replication/raft/'],
  ['src/session/'],
  ['src/commands/'],
  ['src/routing/peer-status.ts', 'src/replication/peer-port.ts'],
  ['src/replication/ownership/', 'src/replication/catalog-sync.ts'],
  ['src/replication/ordered-catalog-sync.ts'],
  ['src/replication/writes/'],
  ['src/replication/ports.ts'],
  ['src/replication/rebalance/', 'src/replication/scrub/'],
  ['src/replication/leases/'],
  ['src/replication/clocks/'],
  ['src/routing/forwarding', 'src/routing/slot-ranges.ts'],
  ['src/routing/pubsub/', 'src/routing/blocking/'],
  ['src/routing/internal-commands/'],
  ['src/routing/scatter/'],
  ['src/routing/cross-slot/', 'src/routing/transactions/', 'src/routing/reply-cache/'],
  ['src/routing/scatter-gather.ts', 'src/routing/scripts.ts', 'src/routing/placement-guard.ts'],
  ['src/routing/router.ts'],
  ['src/membership/'],
  ['src/routing/mesh-wide/', 'src/catalogs/', 'src/replication/host/'],
  ['src/disk/'],
  ['src/node/', 'src/client/'],
  ['src/metrics/', 'src/next/'],
  ['src/mesh/'],
  ['src/http/'],
  ['src/process/'],
  ['src/embedding/'],
  ['src/server.ts'],
  ['src/main.ts', 'src/index.ts', 'src/packaging/'],
]

/** Adapters are the files that may do I/O. biome.json lists them, as the exceptions to its determinism rules. */
const ADAPTERS = overrides
  .find(({ plugins }) => plugins?.includes('./test/tidy/determinism.grit'))
  .includes.filter((glob) => glob.startsWith('!'))
  .map((glob) => glob.slice(1).replace('**', ''))

const startsWith = (prefixes) => prefixes.map((prefix) => `^${prefix.replaceAll('.', '\\.')}`)

const layerRules = LAYERS.flatMap((components, level) =>
  components.map((component) => ({
    name: 'layers',
    comment: 'Import only from the same component or a lower layer.',
    from: { path: startsWith([component]) },
    to: { dependencyTypes: ['local'], pathNot: startsWith([component, ...LAYERS.slice(0, level).flat()]) },
  })),
)

const rules = [
  ...layerRules,
  {
    name: 'no-layer',
    comment: 'Add the new component to LAYERS.',
    from: { pathNot: startsWith(LAYERS.flat()) },
    to: {},
  },
  { name: 'no-cycles', from: {}, to: { circular: true } },
  { name: 'no-unresolved', from: {}, to: { couldNotResolve: true } },
  {
    name: 'index-only',
    comment: 'resp and gossip are self-contained libraries. Import their index.ts.',
    from: { path: '^src/' },
    to: { path: '^(resp|gossip)/', pathNot: '^(resp|gossip)/index\\.ts$' },
  },
  {
    name: 'runtime-dependencies-only',
    comment: 'Shipped code may import only the packages under "dependencies" in package.json.',
    from: { pathNot: '^src/packaging/' },
    to: { path: 'node_modules/', pathNot: Object.keys(dependencies).map((name) => `node_modules/${name}/`) },
  },
  {
    name: 'node-modules-in-adapters-only',
    comment:
      'The simulator cannot control direct I/O. Inject a port, or list the file as an adapter in biome.json.',
    from: { pathNot: startsWith([...ADAPTERS, 'src/packaging/']) },
    to: { dependencyTypes: ['core'], pathNot: '^(node:)?(buffer|crypto)$' },
  },
]

module.exports = {
  forbidden: rules.map((rule) => ({ severity: 'error', ...rule })),
  options: {
    // TypeScript 7 has no JavaScript API to parse with.
    parser: 'swc',
    doNotFollow: { path: 'node_modules' },
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['node', 'import', 'require', 'default'],
    },
  },
}
