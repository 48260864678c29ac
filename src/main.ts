#!/usr/bin/env node
/**
 * Main [Adapter]: starts one of two programs: a node, or a command for people. Each is compiled into a file of its own, so that
 * a command does not wait until the whole node program has been read. Exit code 0: asked to stop; 1: could not start; 2:
 * wrong arguments; 70: uncaught exception.
 */
const words = process.argv.slice(2)

// These paths lead to compiled files of their own (bundle.mjs). Only the compiled program has `require`, which is faster.
const loadNode = async (): Promise<typeof import('./process/run-node.js')> =>
  typeof require === 'function' ? require('./process/run-node.js') : import('./process/run-node.js')
const loadCommands = async (): Promise<typeof import('./process/command-line.js')> =>
  typeof require === 'function' ? require('./process/command-line.js') : import('./process/command-line.js')

const running =
  words[0] === 'start'
    ? loadNode().then(({ runNode }) => runNode(words.slice(1)))
    : loadCommands().then(({ runCommand }) => runCommand(words))

running.catch((error: Error) => {
  process.stderr.write(`hypercache: ${error.message}\n`)
  process.exit(1)
})
