/**
 * Generates JavaScript for Lua functions and statements. Every function and loop body starts by charging the step and
 * stack budgets in `meter` (runtime/limits.ts) in proportion to its size, so no Lua code runs unmetered for long.
 */
import { Expressions, type GeneratorOptions, volatileLocalOf } from './expressions.ts'
import { nameOf, site } from './sites.ts'
import type { Block, Expression, ForNode, FunctionNode, LValue, Statement, Variable } from './syntax-tree.ts'
import { hasManyValues } from './syntax-tree.ts'

const TOKENS_PER_STEP = 8
/** Upper bound on a call's stack frame: a fixed part plus one machine word per token. */
const [FRAME_BYTES, TOKEN_BYTES] = [256, 8]
const FOR_ROLES = ['initial value', 'limit', 'step']

function operandsOf(lvalue: LValue): Expression[] {
  return lvalue.kind === 'index' ? [lvalue.target, lvalue.key] : []
}

/** `codes` holds the operands of the lvalue, followed by the value. */
function store(line: number, lvalue: LValue, codes: string[]): string {
  if (lvalue.kind === 'global') return `${site(line)}setGlobal(${codes.join()})`
  if (lvalue.kind === 'index') return `${site(line, nameOf(lvalue.target))}assign(${codes.join()})`
  return `v${lvalue.variable.id}=(${codes.join()})`
}

export class Statements {
  readonly expressions: Expressions
  readonly #isResumable: boolean

  constructor(options: GeneratorOptions) {
    this.expressions = new Expressions(options, (node) => this.function(node))
    this.#isResumable = options.isResumable
  }

  function({ arg, body, line, parameters, usesVararg }: FunctionNode): string {
    const { expressions } = this
    const outer = expressions.temporaries
    expressions.temporaries = { count: 0, countMax: 0 }
    const code = this.#block(body)
    const locals = Array.from({ length: expressions.temporaries.countMax }, (_, i) => `t${i}`)
    expressions.temporaries = outer
    const names = parameters.map(({ id }) => `v${id}`)
    if (usesVararg || arg?.isUsed) names.push('...rest')
    if (arg?.isUsed) locals.push(usesVararg ? `v${arg.id}` : `v${arg.id}=argTable(rest)`)
    const count = `if((meter.stackBytes-=${FRAME_BYTES + TOKEN_BYTES * body.size})<0)onStackUsed();`
    const text = `(${names.join()}){${count}${locals.length === 0 ? '' : `let ${locals.join()};`}${code}return NONE}`
    return site(line) + (this.#isResumable ? `resumableFunction(function*${text})` : `function${text}`)
  }

  #block({ statements }: Block): string {
    const { temporaries } = this.expressions
    let code = ''
    for (const statement of statements) {
      // Temporaries are never live across statements, not even into a loop body.
      temporaries.count = 0
      code += this.#statement(statement)
    }
    return code
  }

  #loopBody(line: number, body: Block): string {
    return `if((meter.steps-=${1 + Math.floor(body.size / TOKENS_PER_STEP)})<0)${site(line)}tick();${this.#block(body)}`
  }

  #statement(node: Statement): string {
    const { expressions } = this
    switch (node.kind) {
      case 'call':
        return `${expressions.call(node)};`
      case 'declare':
        return this.#declare(node.variables, node.values)
      case 'assign':
        return this.#assign(node.line, node.lvalues, node.values)
      case 'if':
        return node.branches
          .map(
            ({ body, condition }) =>
              `${condition === undefined ? '' : `if(${expressions.condition(condition)})`}{${this.#block(body)}}`,
          )
          .join('else ')
      case 'return':
        return `return(${this.#results(node.values)});`
      case 'while':
        return `while(${expressions.condition(node.condition)}){${this.#loopBody(node.line, node.body)}}`
      case 'repeat':
        return `for(;;){${this.#loopBody(node.line, node.body)}if(${expressions.condition(node.condition)})break}`
      case 'numeric-for':
        return this.#numericFor(node)
      case 'generic-for':
        return this.#genericFor(node)
      case 'do':
        return `{${this.#block(node.body)}}`
      case 'break':
        return 'break;'
    }
  }

  #results(values: readonly Expression[]): string {
    const [only] = values
    if (only === undefined) return 'NONE'
    if (values.length > 1) return `[${this.expressions.list(values)}]`
    if (only.kind === 'call') return this.expressions.call(only, true)
    return only.kind === 'vararg' ? 'rest' : this.expressions.value(only)
  }

  /**
   * Generates at least `count` values, to be evaluated in order. Missing values are nil, and the caller discards extra
   * ones.
   */
  #adjusted(values: readonly Expression[], count: number): string[] {
    const { expressions } = this
    const isSpread = values.length > 0 && values.length < count && hasManyValues(values.at(-1)!)
    const codes = (isSpread ? values.slice(0, -1) : values).map((node) => expressions.value(node))
    const array = isSpread ? expressions.temporary() : ''
    if (isSpread) codes.push(`(${array}=${expressions.array(values.at(-1)!)})[0]`)
    for (let i = 1; codes.length < count; i++) codes.push(isSpread ? `${array}[${i}]` : 'void 0')
    return codes
  }

  #declare(variables: readonly Variable[], values: readonly Expression[]): string {
    if (values[0]?.kind === 'function' && !variables[0]!.isAssigned)
      this.expressions.functions.set(variables[0]!, values[0])
    const codes = this.#adjusted(values, variables.length)
    return codes
      .map((code, i) => {
        const variable = variables[i]
        if (variable === undefined) return `(${code});`
        if (!variable.isAssigned && i < values.length && this.expressions.isNumber(values[i]!))
          this.expressions.numbers.add(variable)
        return `let v${variable.id}=${code};`
      })
      .join('')
  }

  /** Lua evaluates the tables and keys, then the values, and assigns from right to left. */
  #assign(line: number, lvalues: readonly LValue[], values: readonly Expression[]): string {
    const { expressions } = this
    if (lvalues.length === 1 && values.length === 1) {
      const lvalue = lvalues[0]!
      return `${expressions.operation([...operandsOf(lvalue), values[0]!], (codes) => store(line, lvalue, codes))};`
    }
    let prelude = ''
    const operands = lvalues.map((lvalue, i) =>
      operandsOf(lvalue).map((node) => {
        const code = expressions.value(node)
        const variable = volatileLocalOf(node)
        if (variable && !lvalues.slice(i).some((later) => volatileLocalOf(later) === variable)) return code
        const name = expressions.temporary()
        prelude += `${name}=${code};`
        return name
      }),
    )
    const names = lvalues.map(() => expressions.temporary())
    const loads = this.#adjusted(values, lvalues.length).map((code, i) =>
      i < names.length ? `${names[i]}=${code};` : `(${code});`,
    )
    const stores = lvalues.map((lvalue, i) => `${store(line, lvalue, [...operands[i]!, names[i]!])};`)
    return prelude + loads.join('') + stores.reverse().join('')
  }

  #numericFor({ body, line, values, variables }: ForNode): string {
    const { expressions } = this
    const variable = variables[0]!
    const names = ['i', 'e', 's'].map((letter) => letter + variable.id)
    const [at, end, stride] = names
    const loads = values.map((node, i) => `${names[i]}=${expressions.value(node)}`)
    const checks = values.map((node, i) =>
      expressions.isNumber(node) ? '' : `${names[i]}=${site(line)}loopNumber(${names[i]},"${FOR_ROLES[i]}");`,
    )
    if (!variable.isAssigned) expressions.numbers.add(variable)
    // Lua subtracts the step and adds it again, which may round.
    const head = `for(${at}=${at}-${stride}+${stride};${stride}>0?${at}<=${end}:${at}>=${end};${at}+=${stride})`
    return `{let ${loads.join()};${checks.join('')}${head}{let v${variable.id}=${at};${this.#loopBody(line, body)}}}`
  }

  #genericFor({ body, line, values, variables }: ForNode): string {
    const loop = `i${variables[0]!.id}`
    const begin = `const ${loop}=beginLoop(${this.#adjusted(values, 3).join()});`
    const loads = variables.map(({ id }, i) => `v${id}=${loop}.${['key', 'value'][i] ?? `results?.[${i}]`}`)
    return `{${begin}while(${site(line, "'(for generator)'")}${loop}.advance()){let ${loads.join()};${this.#loopBody(line, body)}}}`
  }
}
