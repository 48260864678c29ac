/**
 * Entry point of the server bundle, which `hypercache start`, `hypercache exec` and the embedding API share.
 */
export { runExec } from './process/embedding/exec.ts'
export { startMesh, startNode } from './process/embedding/start.ts'
export { runNode } from './process/run-node.ts'
