/**
 * Entry point of the server bundle, which `hypercache start` and the embedding API share.
 */
export { startMesh, startNode } from './embedding/start.ts'
export { runNode } from './process/run-node.ts'
