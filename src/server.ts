/**
 * Entry point of the server bundle, which `hypercache start`, `hypercache exec` and the embedding API share.
 */
export { runExec } from './embedding/exec.ts'
export { startMesh, startNode } from './embedding/start.ts'
export { runNode } from './process/run-node.ts'
