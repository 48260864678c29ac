#!/usr/bin/env node
/**
 * Main [Adapter]: starts one of two programs: a node, or a command for people. Each is compiled into a file of its own, so that
 * a command does not wait until the whole node program has been read. Exit code 0: asked to stop; 1: could not start; 2:
 * wrong arguments; 70: uncaught exception.
 */
const words = process.argv.slice(2)

// Both imports lead to compiled files of their own (bundle.mjs).
const running =
  words[0] === 'start'
    ? import('./process/run-node.js').then(({ runNode }) => runNode(words.slice(1)))
    : import('./process/command-line.js').then(({ runCommand }) => runCommand(words))

running.catch((error: Error) => {
  process.stderr.write(`hypercache: ${error.message}\n`)
  process.exit(1)
})
