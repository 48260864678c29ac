/**
 * Generates JavaScript for Lua expressions. The output contains only generated names (`v7` variable, `t0` temporary,
 * `k2` constant), runtime functions, numbers and JSON-escaped strings.
 */
import { Table, type Value } from '../runtime/values.ts'
import { NAME_LENGTH_MAX, nameOf, site } from './sites.ts'
import type { BinaryNode, CallNode, Expression, Field, FunctionNode, Variable } from './syntax-tree.ts'
import { hasManyValues } from './syntax-tree.ts'

export interface GeneratorOptions {
  /** The globals, if they are the same in every run. */
  readonly fixedGlobals: Table | undefined
  /** Functions become generators, so that they can yield. */
  readonly isResumable: boolean
}

/** Maps each operator to its metamethod and, where JavaScript's semantics differ, its runtime function. */
const ARITHMETIC = new Map<string, readonly [event: string, runtime?: string]>([
  ['+', ['__add']],
  ['-', ['__sub']],
  ['*', ['__mul']],
  ['/', ['__div']],
  ['%', ['__mod', 'modulo']],
  ['^', ['__pow', 'power']],
])
const COMPARISONS = new Set(['<', '>', '<=', '>=', '==', '~='])
/** Longer strings are passed as constants: escaping can make them six times as long. */
const INLINE_LENGTH_MAX = 256

/** Whether the expression has no side effects, so its code can be duplicated. */
function isSimple({ kind }: Expression): boolean {
  return kind === 'literal' || kind === 'local' || kind === 'upvalue'
}

/** Returns the variable if the expression is a local that a call could modify. */
export function volatileLocalOf(node: Expression): Variable | undefined {
  if (node.kind === 'parentheses') return volatileLocalOf(node.inner)
  return node.kind === 'local' && node.variable.isVolatile ? node.variable : undefined
}

function isShortLiteral(node: Expression): boolean {
  return node.kind === 'literal' && (typeof node.value !== 'string' || node.value.length <= INLINE_LENGTH_MAX)
}

export class Expressions {
  /** The constant pool, mapping each value to its index. */
  readonly constants = new Map<Value, number>()
  /** Variables, and expressions generated so far, that are known to be numbers. */
  readonly numbers = new Set<Variable | Expression>()
  /** Variables that always hold the same function. */
  readonly functions = new Map<Variable, FunctionNode>()
  /** The current and peak number of temporaries in the function being generated. */
  temporaries = { count: 0, countMax: 0 }
  readonly #options: GeneratorOptions
  readonly #function: (node: FunctionNode) => string

  constructor(options: GeneratorOptions, generateFunction: (node: FunctionNode) => string) {
    this.#options = options
    this.#function = generateFunction
  }

  /** Allocates a temporary, live until the enclosing expression or statement has been generated. */
  temporary(): string {
    const { temporaries } = this
    temporaries.countMax = Math.max(temporaries.countMax, temporaries.count + 1)
    return `t${temporaries.count++}`
  }

  /** Valid only after code for the node has been generated. */
  isNumber(node: Expression): boolean {
    if (node.kind === 'literal') return typeof node.value === 'number'
    if (node.kind === 'parentheses') return this.isNumber(node.inner)
    return this.numbers.has(node.kind === 'local' || node.kind === 'upvalue' ? node.variable : node)
  }

  /** Generates an expression that yields exactly one value. */
  value(node: Expression): string {
    if (node.kind === 'local' || node.kind === 'upvalue') return `v${node.variable.id}`
    if (node.kind === 'literal') return this.#literal(node.value)
    const { count } = this.temporaries
    const code = this.#compound(node)
    this.temporaries.count = count
    return code
  }

  /** Generates an operation. As in Lua, a local variable is read after the other operands have been evaluated. */
  operation(operands: readonly Expression[], apply: (codes: string[]) => string): string {
    if (!operands.some(volatileLocalOf)) return apply(operands.map((node) => this.value(node)))
    const { count } = this.temporaries
    let prelude = ''
    const codes = operands.map((node) => {
      if (volatileLocalOf(node)) return this.value(node)
      const name = this.temporary()
      prelude += `${name}=${this.value(node)},`
      return name
    })
    this.temporaries.count = count
    return `(${prelude}${apply(codes)})`
  }

  /** Generates an argument list or array items. The last expression expands to all its values. */
  list(nodes: readonly Expression[]): string {
    return nodes
      .map((node, i) =>
        i === nodes.length - 1 && hasManyValues(node) ? `...${this.array(node)}` : this.value(node),
      )
      .join()
  }

  /** All values of a call or of `...`, as an array. */
  array(node: Expression): string {
    return `all(${node.kind === 'call' ? this.call(node) : 'rest'})`
  }

  /** Generates a JavaScript boolean expression. */
  condition(node: Expression): string {
    if (node.kind === 'parentheses') return this.condition(node.inner)
    if (node.kind === 'binary' && (node.operator === 'and' || node.operator === 'or')) {
      return `(${this.condition(node.left)}${node.operator === 'and' ? '&&' : '||'}${this.condition(node.right)})`
    }
    const code = this.value(node)
    const isBoolean =
      node.kind === 'binary'
        ? COMPARISONS.has(node.operator)
        : node.kind === 'unary' && node.operator === 'not'
    if (isBoolean) return code
    return isSimple(node) ? `(${code}!==void 0&&${code}!==false)` : `isTrue(${code})`
  }

  /** Generates a call, which evaluates to a single value or an array of results. */
  call({ args, line, method, target }: CallNode, isTailCall = false): string {
    let called = this.value(target)
    let self = ''
    if (method !== undefined) {
      self = this.temporary()
      called = `${site(line, nameOf(target))}index(${self}=${called},${this.#literal(method)})`
    }
    const list = self === '' ? this.list(args) : `${self},${this.list(args)}`
    const at = site(
      line,
      method === undefined ? nameOf(target) : `method '${method.slice(0, NAME_LENGTH_MAX)}'`,
    )
    if (this.#options.isResumable) return `(${at}yield*resumableCall(${called},[${list}],${isTailCall}${at}))`
    if (self === '' && typeof this.#fixedValue(target) === 'function') return `${at}${called}(${list})`
    if (isTailCall) return `${at}tailCall(this,${called},[${list}])`
    if (this.#knownFunction({ method, target }) !== undefined) return `${at}${called}(${list})`
    if (self === '' && isSimple(target))
      return `(typeof ${called}==="function"?${called}:callee(${called})${at})(${list})`
    return `callee(${called}${at})(${list})`
  }

  #knownFunction({ method, target }: Pick<CallNode, 'method' | 'target'>): FunctionNode | undefined {
    return method === undefined && 'variable' in target ? this.functions.get(target.variable) : undefined
  }

  #compound(node: Expression): string {
    const fixed = this.#fixedValue(node)
    if (fixed !== undefined) return this.#constant(fixed)
    switch (node.kind) {
      case 'index':
        return this.operation(
          [node.target, node.key],
          (codes) => `${site(node.line, nameOf(node.target))}index(${codes.join()})`,
        )
      case 'call':
        return this.#knownFunction(node)?.hasOneResult ? this.call(node) : `first(${this.call(node)})`
      case 'binary':
        return this.#binary(node)
      case 'unary':
        return this.#unary(node)
      case 'global':
        if (this.#options.fixedGlobals !== undefined && isRunGlobal(node.name)) return `globals.${node.name}`
        return `${site(node.line)}getGlobal(${this.#literal(node.name)})`
      case 'table':
        return this.#table(node.fields)
      case 'function':
        return this.#function(node)
      case 'parentheses':
        return this.value(node.inner)
      default:
        return 'first(rest)'
    }
  }

  #literal(value: undefined | boolean | number | string): string {
    if (typeof value === 'string')
      return value.length > INLINE_LENGTH_MAX ? this.#constant(value) : JSON.stringify(value)
    if (value === Infinity) return '(1/0)'
    return value === undefined ? '(void 0)' : String(value)
  }

  #constant(value: Value): string {
    return `k${this.constants.getOrInsert(value, this.constants.size)}`
  }

  /** Resolves a global such as `tonumber`, or a library member such as `redis.call`, at compile time. */
  #fixedValue(node: Expression): Value {
    if (node.kind === 'global')
      return node.name === '_G' || isRunGlobal(node.name)
        ? undefined
        : this.#options.fixedGlobals?.get(node.name)
    if (node.kind !== 'index' || node.target.kind !== 'global' || node.key.kind !== 'literal')
      return undefined
    const library = this.#fixedValue(node.target)
    return library instanceof Table ? library.get(node.key.value) : undefined
  }

  #unary(node: Extract<Expression, { kind: 'unary' }>): string {
    const { line, operand, operator } = node
    if (operator === 'not') return `(!${this.condition(operand)})`
    const code = this.value(operand)
    const at = site(line, nameOf(operand))
    if (operator === '#' || this.isNumber(operand)) {
      this.numbers.add(node)
      return operator === '#' ? `${at}lengthOf(${code})` : `(-${code})`
    }
    const a = this.temporary()
    return `(typeof(${a}=${code})==="number"?-${a}:${at}arithmetic("__unm",${a},${a}))`
  }

  #binary(node: BinaryNode): string {
    const { left, line, operator, right } = node
    if (operator === '==' || operator === '~=') return this.#equality(node)
    const a = this.value(left)
    if (operator === 'and' || operator === 'or') {
      const b = this.value(right)
      const kept = this.temporary()
      return `((${kept}=${a})!==void 0&&${kept}!==false?${operator === 'and' ? `${b}:${kept}` : `${kept}:${b}`})`
    }
    if (operator === '..')
      return `${site(line, nameOf(left), nameOf(right))}concat(${a},${this.value(right)})`
    return this.#numeric(node, a)
  }

  #equality({ left, line, operator, right }: BinaryNode): string {
    return this.operation([left, right], ([a, b]) => {
      const isPlain =
        isShortLiteral(left) || isShortLiteral(right) || this.isNumber(left) || this.isNumber(right)
      return `(${operator === '==' ? '' : '!'}${isPlain ? `(${a}===${b})` : `${site(line)}equals(${a},${b})`})`
    })
  }

  /**
   * Generates arithmetic and ordering comparisons, with an inline fast path for numbers. As in Lua, a local variable is
   * read after the other operand has been evaluated.
   */
  #numeric(node: BinaryNode, leftCode: string): string {
    const { left, line, operator, right } = node
    const isReadLate = isSimple(left) ? left.kind !== 'upvalue' || isSimple(right) : volatileLocalOf(left)
    const a = isReadLate ? leftCode : this.temporary()
    const rightCode = this.value(right)
    const b = isSimple(right) ? rightCode : this.temporary()
    const prelude =
      (a === leftCode ? '' : `${a}=${leftCode},`) + (b === rightCode ? '' : `${b}=${rightCode},`)
    const [event, runtime] = ARITHMETIC.get(operator) ?? []
    const fast = runtime === undefined ? `${a}${operator}${b}` : `${runtime}(${a},${b})`
    const unknown = [...(this.isNumber(left) ? [] : [a]), ...(this.isNumber(right) ? [] : [b])]
    if (unknown.length === 0) {
      if (event !== undefined) this.numbers.add(node)
      return `(${prelude}${fast})`
    }
    const order = `${operator.length === 1 ? 'lessThan' : 'lessOrEqual'}(${operator[0] === '<' ? `${a},${b}` : `${b},${a}`})`
    const slow =
      event === undefined
        ? site(line) + order
        : `${site(line, nameOf(left), nameOf(right))}arithmetic("${event}",${a},${b})`
    return `(${prelude}${unknown.map((code) => `typeof ${code}==="number"`).join('&&')}?${fast}:${slow})`
  }

  #table(fields: readonly Field[]): string {
    if (fields.every(({ key }) => key === undefined))
      return `new Table([${this.list(fields.map(({ value }) => value))}])`
    const table = this.temporary()
    const steps = fields.map(({ key, line, value }, i) => {
      if (key !== undefined)
        return this.operation([key, value], (codes) => `${site(line)}putField(${table},${codes.join()})`)
      return `${table}.array.push(${i === fields.length - 1 ? this.list([value]) : this.value(value)})`
    })
    return `(${table}=new Table([]),${steps.join()},endTable(${table}))`
  }
}

function isRunGlobal(name: string): boolean {
  return name === 'KEYS' || name === 'ARGV'
}
