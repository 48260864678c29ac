/**
 * Compiles Lua source to a JavaScript function: lexer -> parser -> generator -> V8. The generated code receives the
 * runtime as parameters and references no JavaScript globals.
 */

import { RUNTIME as JAVASCRIPT_RUNTIME } from '../../../runtime/engine.ts'
import { callee, resumableCall, resumableFunction, tailCall } from '../runtime/calls.ts'
import { getGlobal, globals, setGlobal } from '../runtime/globals.ts'
import { meter, onStackUsed, tick } from '../runtime/limits.ts'
import { beginLoop, loopNumber } from '../runtime/loops.ts'
import {
  arithmetic,
  assign,
  concat,
  endTable,
  equals,
  index,
  lengthOf,
  lessOrEqual,
  lessThan,
  modulo,
  power,
  putField,
} from '../runtime/operations.ts'
import { fileNameOf, shortSource } from '../runtime/positions.ts'
import { evaluate } from '../runtime/v8.ts'
import { all, first, isTrue, type LuaFunction, NONE, Table, type Value } from '../runtime/values.ts'
import { CompileError } from './lexer.ts'
import { parse, TOO_DEEP } from './parser.ts'
import { extractSites } from './sites.ts'
import { Statements } from './statements.ts'

const SOURCE_BYTES_MAX = 16 * 2 ** 20
/** Lua shows more of a chunk's name in compile errors than in other errors. */
const NAME_LENGTH_MAX = 80
/** In strict mode, JavaScriptCore drops the frame of a function that ends in a call, and with it the position for errors. */
const PROLOGUE = JAVASCRIPT_RUNTIME === 'Bun' ? '' : '"use strict";'

function argTable(values: Value[]): Table {
  const table = new Table(values)
  table.set('n', values.length)
  return table
}

export const RUNTIME = {
  Table,
  NONE,
  all,
  first,
  isTrue,
  argTable,
  putField,
  endTable,
  arithmetic,
  modulo,
  power,
  concat,
  lengthOf,
  equals,
  lessThan,
  lessOrEqual,
  index,
  assign,
  callee,
  tailCall,
  resumableCall,
  resumableFunction,
  beginLoop,
  loopNumber,
  globals,
  getGlobal,
  setGlobal,
  meter,
  tick,
  onStackUsed,
}

export function generate(
  source: string,
  fixedGlobals?: Table,
  isResumable = false,
): { code: string; sites: string[]; constants: Value[] } {
  if (source.length > SOURCE_BYTES_MAX)
    throw new CompileError(1, `chunk has more than ${SOURCE_BYTES_MAX} bytes`)
  const statements = new Statements({
    fixedGlobals,
    isResumable: isResumable || source.includes('coroutine'),
  })
  const main = statements.function(parse(source))
  const constants = [...statements.expressions.constants.keys()]
  const declarations = constants.map((_, i) => `const k${i}=constants[${i}];`).join('')
  return { ...extractSites(`${PROLOGUE}${declarations}return(${main})`), constants }
}

/** Returns the chunk's main function, or an error message. */
export function compile(
  source: string,
  chunkName: string,
  fixedGlobals?: Table,
  isResumable = false,
): LuaFunction | string {
  try {
    const { code, constants, sites } = generate(source, fixedGlobals, isResumable)
    return evaluate(code, fileNameOf(chunkName, sites), { ...RUNTIME, constants }) as LuaFunction
  } catch (thrown) {
    // Thousands of operators in a row overflow the stack of the generator or of V8.
    const error = (thrown as Error).name === 'RangeError' ? new CompileError(1, TOO_DEEP) : thrown
    if (!(error instanceof CompileError)) throw error
    return `${shortSource(chunkName, NAME_LENGTH_MAX)}:${error.line}: ${error.message}`
  }
}
