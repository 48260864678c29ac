/** Scope [Machine]: the variables of the function that is being parsed, with the limits of Lua 5.1. */
import type { Lexer } from './lexer.ts'
import type { Place, Variable } from './syntax-tree.ts'

const LOCALS_MAX = 200
const UPVALUES_MAX = 60

export class Scope {
  readonly parent: Scope | undefined
  /** The visible variables of this function, oldest first. */
  readonly locals: Variable[] = []
  isVararg = false
  usesVararg = false
  /** All `return` statements so far have exactly one value. */
  returnsOne = true
  loopDepth = 0
  /** Tokens of inner functions so far. */
  innerSize = 0
  readonly #lexer: Lexer
  readonly #line: number
  readonly #depth: number
  readonly #ids: { next: number }
  readonly #upvalues = new Set<Variable>()

  constructor(lexer: Lexer, parent: Scope | undefined, line: number) {
    this.parent = parent
    this.#lexer = lexer
    this.#line = line
    this.#depth = parent === undefined ? 0 : parent.#depth + 1
    this.#ids = parent === undefined ? { next: 0 } : parent.#ids
  }

  /** Makes a new variable visible. */
  declare(name: string): Variable {
    const variable = {
      name,
      id: this.#ids.next++,
      depth: this.#depth,
      isUsed: false,
      isAssigned: false,
      isVolatile: false,
    }
    this.checkLimit(this.locals.push(variable), LOCALS_MAX, 'local variables')
    return variable
  }

  resolve(name: string): Place {
    const variable = this.#find(name)
    if (variable === undefined) return { kind: 'global', line: this.#lexer.lastLine, name }
    variable.isUsed = true
    return { kind: variable.depth === this.#depth ? 'local' : 'upvalue', variable }
  }

  checkLimit(count: number, limit: number, things: string): void {
    if (count <= limit) return
    const owner = this.parent === undefined ? 'main function' : `function at line ${this.#line}`
    this.#lexer.failHere(`${owner} has more than ${limit} ${things}`)
  }

  #find(name: string): Variable | undefined {
    const { locals, parent } = this
    for (let i = locals.length - 1; i >= 0; i--) if (locals[i]!.name === name) return locals[i]
    const outer = parent === undefined ? undefined : parent.#find(name)
    if (outer !== undefined) this.checkLimit(this.#upvalues.add(outer).size, UPVALUES_MAX, 'upvalues')
    return outer
  }
}
