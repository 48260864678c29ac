/*
 * Code after events: a process with one optimised function. It prints whether V8 still runs that code after each event.
 */
import { setFlagsFromString } from 'node:v8'
import { build } from 'esbuild'
import type { Args as ArgsType } from '../../resp/args.ts'
import { plainFields } from '../../src/packaging/plain-fields.mjs'
import { systemPorts } from '../../src/process/system.ts'

// Only in the form that the package has can V8 take the fields of Args for constants.
const { outputFiles } = await build({
  entryPoints: ['resp/args.ts'],
  bundle: true,
  format: 'esm',
  platform: 'node',
  plugins: [plainFields],
  write: false,
})
const url = `data:text/javascript,${encodeURIComponent(outputFiles[0]!.text)}`
const { Args } = (await import(url)) as typeof import('../../resp/args.ts')

setFlagsFromString('--allow-natives-syntax')
const native = (name: string) => new Function('f', `return %${name}(f)`) as (f: unknown) => unknown

/** No object of this class is alive between two calls. */
class Request {
  readonly args: ArgsType

  constructor(args: ArgsType) {
    this.args = args
  }
}

const args = Args.from('PING')
const lengthOf = (request: Request): number => request.args.length(0)
const run = (): number => lengthOf(new Request(args))
const isOptimised = (): unknown => native('ActiveTierIsTurbofan')(lengthOf)

for (const one of [lengthOf, Args.prototype.length]) native('PrepareFunctionForOptimization')(one)
run()
native('OptimizeFunctionOnNextCall')(lengthOf)
run()
const before = isOptimised()
await new Promise<void>((resolve) => systemPorts(() => {}).collectGarbage(0, resolve))
const purge = isOptimised()
args.swapOffsets(new Args())
console.log(JSON.stringify({ before, purge, pieces: isOptimised() }))
