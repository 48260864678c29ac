/**
 * House: the structure rules of the repository as data: allowed imports, adapters, size limits and allowed files.
 *
 * Each rule is a row, and each exception is a row with its reason. Change the rules only in this file.
 */

/**
 * The layers, lowest first. A place is a directory, a file, or a group of them. A file may import only from its own place and
 * from places on earlier lines. This rule includes type imports.
 */
export const LAYERS: readonly (readonly string[])[] = [
  ['resp/', 'gossip/', 'src/assertion.ts'],
  ['src/config/', 'src/log/', 'src/scheduling/', 'src/lua/', 'src/tracing/'],
  ['src/store/', 'src/transport/'],
  ['src/rdb/'],
  ['src/placement/', 'src/scripting/'],
  ['src/users/', 'src/stats/'],
  ['src/session/'],
  ['src/commands/'],
  ['src/routing/peer-status.ts', 'src/replication/peer-port.ts'],
  ['src/replication/ownership/', 'src/replication/catalog-sync.ts'],
  ['src/replication/writes/'],
  ['src/replication/owner-queries/'],
  ['src/replication/reads/', 'src/replication/rebalance/'],
  ['src/replication/recovery/', 'src/replication/anti-entropy/', 'src/replication/scrub/'],
  ['src/replication/atomic/'],
  ['src/replication/leases/'],
  ['src/replication/clocks/'],
  ['src/routing/forwarding.ts src/routing/forwarding/', 'src/routing/slot-ranges.ts'],
  ['src/routing/pubsub/', 'src/routing/blocking/'],
  ['src/routing/internal-commands/'],
  ['src/routing/scatter/'],
  ['src/routing/cross-slot/', 'src/routing/transactions/'],
  ['src/routing/scatter-gather.ts', 'src/routing/scripts.ts', 'src/routing/placement-guard.ts'],
  ['src/routing/router.ts'],
  ['src/membership/'],
  ['src/routing/mesh-wide/', 'src/catalogs/'],
  ['src/disk/'],
  ['src/node/', 'src/client/'],
  ['src/metrics/'],
  ['src/mesh/'],
  ['src/http/'],
  ['src/process/'],
  ['src/embedding/'],
  ['src/main.ts', 'src/index.ts'],
]

/** Other folders import only the index.ts of these folders, which could be separate packages. */
export const FOLDERS_WITH_AN_INDEX: readonly string[] = ['resp/', 'gossip/']

/** The files that may use Node.js: sockets, timers, clocks, random numbers, files, the process. */
export const ADAPTERS: Readonly<Record<string, string>> = {
  'resp/server.ts': 'listens for client connections',
  'resp/accepting.ts': 'accepts client connections as raw handles',
  'resp/socket-sink.ts': 'one accepted socket: writes, pauses and resumes reading, closes',
  'resp/tls-sink.ts': 'the same for a socket with TLS',
  'resp/socket-writer.ts': 'writes to a plain socket without the queue of its stream',
  'resp/tls-shortcuts.ts': 'reads and writes a TLS socket without the copies of its stream',
  'resp/client.ts': 'connects to a server and returns replies as promises',
  'src/client/api.ts': 'the public types of the SDK, whose methods return promises',
  'src/client/index.ts': 'the methods of the SDK',
  'src/client/connection.ts': 'one socket of the SDK',
  'src/client/sockets.ts': 'opens these sockets, and loads node:tls for that',
  'src/client/dispatcher.ts': 'deadlines and retries of requests',
  'src/client/fan-out.ts': 'waits for the parts of a request',
  'src/client/real-time.ts': 'the timers that fake timers do not replace',
  'src/client/single-flight.ts': 'callers that await one computation',
  'src/store/xxhash.ts': 'loads the hash functions asynchronously, once',
  'src/transport/own-addresses.ts': 'reads the network addresses of this machine',
  'src/transport/certificate-files.ts': 'reads the files of certificates and keys',
  'src/transport/certificates.ts': 'loads node:tls, and looks if these files have changed',
  'src/transport/tls-listener.ts': 'listens on a port with TLS, and does the handshakes',
  'src/transport/tcp.ts': 'TCP connections to peers: connects, listens, reads and writes',
  'src/transport/custom-transport.ts': 'the public types of a transport, with streams and promises',
  'src/transport/stream-wires.ts': 'links and datagrams over such a transport',
  'src/transport/tls-wires.ts': 'TLS over those connections',
  'src/transport/secret-file.ts':
    'reads mesh-secret-file again, and stretches new secrets in the thread pool',
  'src/transport/wire-stream.ts': 'a wire as a stream, for TLS over the transport of a program',
  'src/transport/busy-thread.ts': 'a thread that tells peers that a busy node is alive',
  'src/mesh/adapters.ts': 'opens the bus port of a node and resolves seed names',
  'gossip/clock.ts': 'the monotonic clock of the process',
  'gossip/system.ts': 'a membership on real sockets, clocks and random numbers',
  'gossip/wire/udp.ts': 'the UDP socket of gossip',
  'gossip/wire/tcp.ts': 'accepts and opens TCP connections for gossip',
  'gossip/split-brain/etcd-lease.ts': 'the lease that etcd keeps',
  'src/http/http-adapter.ts': 'listens for HTTP: reads requests, writes responses',
  'src/http/compression.ts': 'compresses responses with node:zlib, long ones in the thread pool',
  'src/http/open-http.ts': 'connects the HTTP routes to a node and opens their port',
  'src/http/page/page-routes.ts': 'reads the files of the web page',
  'src/process/supervise.ts': 'a mesh of processes on one machine: starts, watches and ends them',
  'src/metrics/metrics.ts': 'renders Prometheus metrics with a package that returns promises',
  'src/main.ts': 'chooses the program to run and sets the exit code',
  'src/process/arguments.ts': 'reads the process arguments and prints messages for the user',
  'src/process/operator/operator-commands.ts': 'runs the commands that ask a mesh, and prints their results',
  'src/process/operator/node-api.ts': 'sends the HTTP requests of these commands',
  'src/process/operator/long-running.ts': 'waits for a repair or a drain',
  'src/process/operator/deep-repair.ts': 'waits for a deep repair',
  'src/process/operator/doctor.ts': 'tries to open and to reach ports',
  'src/process/transfer/transfer-commands.ts': 'runs import and export: signals, input and output',
  'src/process/transfer/server.ts': 'a connection to a Redis or a mesh that is opened again',
  'src/process/transfer/key-pages.ts': 'reads all keys over such a connection',
  'src/process/transfer/target.ts': 'writes and compares keys over it',
  'src/process/transfer/files.ts': 'reads RDB files',
  'src/process/transfer/export-file.ts': 'receives a snapshot, and writes it to a file',
  'src/process/transfer/rdb-input.ts': 'waits for the bytes of a file or a socket',
  'src/process/transfer/live-import.ts': 'the steps of an import from a running server',
  'src/process/transfer/follower.ts': 'the replication connection to that server',
  'src/process/transfer/spool.ts': 'keeps what it sends in a file',
  'src/process/transfer/progress.ts': 'prints progress at intervals',
  'src/process/transfer/node-transfers.ts': 'the connections of MIGRATE and of a snapshot',
  'src/process/disk-directory.ts': 'the files of a node with a disk, and their lock',
  'src/process/check-disk.ts': 'checks such files, and prints what it finds',
  'src/process/tls-client.ts': 'connects the command line to a node with TLS',
  'src/process/command-line.ts': 'asynchronous commands of the command line',
  'src/process/code-cache.ts': 'saves and loads the bytecode of the node',
  'src/process/run-node.ts': 'the process of one node: output, signals',
  'src/process/running-node.ts': 'opens and closes the ports of one node',
  'src/index.ts': 'loads the node when a program starts its first one',
  'src/embedding/handles.ts': 'declares the promises that a program gets',
  'src/embedding/authenticator.ts': 'awaits the answer of a function of the program',
  'src/embedding/free-ports.ts': 'asks the system for free ports',
  'src/embedding/launch.ts': 'starts nodes in the process of another program and waits for them',
  'src/embedding/start.ts': 'the asynchronous functions and methods that such a program calls',
  'src/process/standard-output.ts': 'lines to standard output and standard error, without waiting',
  'src/process/optimiser.ts': 'flags of V8, and the idle time of the event loop',
  'src/process/system.ts': 'clock, random numbers and statistics of the process',
  'src/lua/runtime/v8.ts': 'compiles generated code, measures the heap and reads the call stack',
  'src/process/opentelemetry.ts': 'loads the OpenTelemetry API, and gives spans their times',
  'src/process/lua.ts': 'loads the Lua engine at the first script',
  'src/process/script-thread/thread.ts': 'starts the worker for long scripts and serves its calls',
  'src/process/script-thread/channel.ts': 'shared memory between the main thread and that worker',
  'src/process/script-thread/worker.ts': 'the program of that worker',
  'src/scheduling/timers.ts': 'timers that share a wake-up',
}

/** The packages that the program may import. They are compiled into its bundles, so users install none of them. */
export const BUNDLED_PACKAGES: readonly string[] = [
  '@opentelemetry/api',
  'dgram-as-promised',
  'msgpackr',
  'prom-client',
  'redis-parser',
  'xxhash-wasm',
]

/** Node.js modules without I/O, which every file may import. ADAPTER_WORDS catches their random functions. */
export const HARMLESS_MODULES: readonly string[] = ['node:buffer', 'node:crypto']

/** Constructs that only adapters may use. The patterns are matched against code without comments and strings. */
export const ADAPTER_WORDS: readonly (readonly [name: string, pattern: RegExp])[] = [
  ['Date.now', /\bDate\.now\b/],
  ['new Date()', /\bnew Date\(\s*\)/],
  ['performance', /(?<![.\w])performance\b\s*\./],
  ['Math.random', /\bMath\.random\b/],
  // Matches the functions of node:crypto, but not a method of a port with the same name.
  [
    'random bytes',
    /\b(?:random(?:Int|UUID|Fill\w*)|getRandomValues)\b|\brandomBytes\b(?=[^(;]*\bfrom\b)|(?<![.\w])randomBytes\((?!\w+:)/,
  ],
  ['timers', /(?<![.\w])(?:set|clear)(?:Timeout|Interval|Immediate)\b/],
  ['queueMicrotask', /(?<![.\w])queueMicrotask\b/],
  ['process', /(?<![.\w])process\s*\./],
  ['console', /(?<![.\w])console\s*\./],
  ['async', /(?<![.\w])async\s+(?:function\b|\(|[\w$]+\s*(?:=>|\())/],
  ['await', /(?<![.\w])await\b/],
  ['Promise', /(?<![.\w])Promise\b/],
  ['EventEmitter', /\bEventEmitter\b/],
  ['fetch', /(?<![.\w])fetch\s*\(/],
  ['import()', /(?<![.\w])import\s*\(/],
  ['require()', /(?<![.\w])require\s*\(/],
]

/** Generic names for files and folders: such places collect unrelated and duplicate code. */
export const BANNED_NAMES = /^(?:utils?|helpers?|managers?|common|misc|core|lib|shared)$/

export const FILE_LINES_MAX = 800
export const FUNCTION_LINES_MAX = 60

/** Entry points: no source file has to import these files, which are started directly or imported by other programs. */
export const ENTRANCES: readonly string[] = [
  'src/main.ts',
  'src/index.ts',
  // index.ts loads this file at the first start.
  'src/embedding/start.ts',
  // main.ts loads these files by their compiled names.
  'src/process/run-node.ts',
  'src/process/command-line.ts',
  // lua.ts starts this file in a thread.
  'src/process/script-thread/worker.ts',
  'resp/index.ts',
  'gossip/index.ts',
]

/** What git tracks at the top level. Other files in a clone belong to its owner. */
export const TOP_LEVEL: readonly string[] = [
  ...['package.json', 'package-lock.json', '.npmrc', 'tsconfig.json', 'tsconfig.build.json', 'biome.json'],
  ...['README.md', 'CONTRIBUTING.md', 'SECURITY.md', 'CHANGELOG.md', 'LICENSE'],
  ...['.gitignore', '.editorconfig', '.ci', '.github', 'src', 'resp', 'gossip', 'test', 'examples', 'docs'],
]

/** Texts that no file may contain. The patterns are written in pieces so that this file does not match. */
export const BANNED_TEXTS: readonly (readonly [name: string, pattern: RegExp])[] = [
  ['an unfinished note', new RegExp(`\\b(?:TO${'DO'}|FIX${'ME'}|XX${'X'})\\b`)],
  [
    'the host of a package registry',
    new RegExp(`\\bregistry\\.(?:[a-z0-9-]+\\.)*[a-z]{2,}\\b|np${'mjs'}\\.(?:com|org)`),
  ],
  [
    'a path of one machine',
    new RegExp(`(?:^|[\\s'"\`(=])/(?:ho${'me'}|ro${'ot'}|wo${'rk'}|Us${'ers'})/[A-Za-z.]`, 'm'),
  ],
]
