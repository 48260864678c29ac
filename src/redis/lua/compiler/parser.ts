/**
 * A recursive descent parser for Lua 5.1 (manual, section 8). Throws a CompileError with the same message as Lua.
 */
import { parseNumber } from '../runtime/numbers.ts'
import { Lexer } from './lexer.ts'
import {
  type Block,
  type Branch,
  type CallNode,
  type Expression,
  type Field,
  type FunctionNode,
  hasManyValues,
  type LValue,
  type Statement,
  type Variable,
} from './syntax-tree.ts'

export const TOO_DEEP = 'chunk has too many syntax levels'
const LEVELS_MAX = 200
/** Lua's register limit, which bounds the length of an expression list. */
const LIST_LENGTH_MAX = 250

/** Lowest precedence first. The empty row stands for the unary operators. */
const OPERATORS = [
  ['or'],
  ['and'],
  ['<', '>', '<=', '>=', '~=', '=='],
  ['..'],
  ['+', '-'],
  ['*', '/', '%'],
  [],
  ['^'],
]
const PRECEDENCE = new Map(OPERATORS.flatMap((row, i) => row.map((operator) => [operator, i + 1] as const)))
const UNARY_PRECEDENCE = 7
const BLOCK_ENDS = new Set(['else', 'elseif', 'end', 'until', '<eof>'])

export function parse(source: string): FunctionNode {
  return new Parser(source).chunk()
}

class Parser {
  readonly #lexer: Lexer
  #scope: Scope
  #levels = 0

  constructor(source: string) {
    this.#lexer = new Lexer(source)
    this.#scope = new Scope(this.#lexer, undefined, 0)
  }

  chunk(): FunctionNode {
    this.#scope.isVararg = true
    this.#lexer.advance()
    const body = this.#block()
    this.#lexer.expect('<eof>')
    const { usesVararg } = this.#scope
    return {
      kind: 'function',
      line: 1,
      parameters: [],
      usesVararg,
      hasOneResult: false,
      arg: undefined,
      body,
    }
  }

  #size(): number {
    return this.#lexer.count - this.#scope.innerSize
  }

  #enter(): void {
    if (++this.#levels > LEVELS_MAX) this.#lexer.failHere(TOO_DEEP)
  }

  #block(startSize = this.#size(), visibleCount = this.#scope.locals.length): Block {
    const statements = this.#statements()
    this.#scope.locals.length = visibleCount
    return { statements, size: this.#size() - startSize }
  }

  #statements(): Statement[] {
    const statements: Statement[] = []
    this.#enter()
    while (!BLOCK_ENDS.has(this.#lexer.token)) {
      const statement = this.#statement()
      statements.push(statement)
      this.#lexer.accept(';')
      if (statement.kind === 'return' || statement.kind === 'break') break
    }
    this.#levels--
    return statements
  }

  #statement(): Statement {
    const lexer = this.#lexer
    const { line } = lexer
    if (lexer.token === '<name>') return this.#callOrAssignment()
    if (lexer.accept('local')) return this.#declaration()
    if (lexer.accept('if')) return this.#if(line)
    if (lexer.accept('return')) {
      const values = BLOCK_ENDS.has(lexer.token) || lexer.token === ';' ? [] : this.#list()
      if (values.length !== 1 || hasManyValues(values[0]!)) this.#scope.returnsOne = false
      return { kind: 'return', values }
    }
    if (lexer.accept('for')) return this.#for(line)
    if (lexer.accept('repeat')) return this.#repeat(line)
    if (lexer.accept('function')) return this.#namedFunction(line)
    if (lexer.accept('break'))
      return this.#scope.loopDepth > 0 ? { kind: 'break' } : lexer.fail('no loop to break')
    if (lexer.accept('while')) {
      const startSize = this.#size()
      return {
        kind: 'while',
        line,
        condition: this.#expression(),
        body: this.#loopBody('while', line, startSize, 0),
      }
    }
    if (!lexer.accept('do')) return this.#callOrAssignment()
    const body = this.#block()
    lexer.expectClosing('end', 'do', line)
    return { kind: 'do', body }
  }

  #names(): string[] {
    const names = [this.#lexer.expect('<name>')]
    while (this.#lexer.accept(',')) names.push(this.#lexer.expect('<name>'))
    return names
  }

  #declaration(): Statement {
    const lexer = this.#lexer
    if (lexer.accept('function')) {
      const variables = [this.#scope.declare(lexer.expect('<name>'))]
      return { kind: 'declare', variables, values: [this.#function(lexer.line, false)] }
    }
    const names = this.#names()
    const values = lexer.accept('=') ? this.#list() : []
    return { kind: 'declare', variables: names.map((name) => this.#scope.declare(name)), values }
  }

  #if(line: number): Statement {
    const lexer = this.#lexer
    const branches: Branch[] = []
    do {
      const condition = this.#expression()
      lexer.expect('then')
      branches.push({ condition, body: this.#block() })
    } while (lexer.accept('elseif'))
    if (lexer.accept('else')) branches.push({ condition: undefined, body: this.#block() })
    lexer.expectClosing('end', 'if', line)
    return { kind: 'if', branches }
  }

  #for(line: number): Statement {
    const lexer = this.#lexer
    const names = this.#names()
    const isNumeric = names.length === 1 && lexer.accept('=')
    if (!isNumeric && !lexer.accept('in'))
      lexer.fail(names.length === 1 ? "'=' or 'in' expected" : "'in' expected")
    let errorLine = lexer.line
    const values = isNumeric ? [this.#expression()] : this.#list()
    if (isNumeric) {
      lexer.expect(',')
      values.push(this.#expression(), lexer.accept(',') ? this.#expression() : { kind: 'literal', value: 1 })
      errorLine = lexer.line
    }
    const variables = names.map((name) => this.#scope.declare(name))
    const body = this.#loopBody('for', line, this.#size(), names.length)
    return { kind: isNumeric ? 'numeric-for' : 'generic-for', line: errorLine, variables, values, body }
  }

  #loopBody(keyword: string, line: number, startSize: number, variableCount: number): Block {
    const scope = this.#scope
    this.#lexer.expect('do')
    scope.loopDepth++
    const body = this.#block(startSize, scope.locals.length - variableCount)
    scope.loopDepth--
    this.#lexer.expectClosing('end', keyword, line)
    return body
  }

  /** The body's locals are in scope in the condition. */
  #repeat(line: number): Statement {
    const scope = this.#scope
    const [startSize, visibleCount] = [this.#size(), scope.locals.length]
    scope.loopDepth++
    const statements = this.#statements()
    scope.loopDepth--
    this.#lexer.expectClosing('until', 'repeat', line)
    const condition = this.#expression()
    scope.locals.length = visibleCount
    return { kind: 'repeat', line, condition, body: { statements, size: this.#size() - startSize } }
  }

  #namedFunction(line: number): Statement {
    let lvalue = this.#scope.resolve(this.#lexer.expect('<name>'))
    while (this.#lexer.accept('.')) lvalue = this.#member(lvalue)
    const isMethod = this.#lexer.accept(':')
    const lvalues = [this.#asLValue(isMethod ? this.#member(lvalue) : lvalue)]
    return { kind: 'assign', line, lvalues: lvalues, values: [this.#function(line, isMethod)] }
  }

  #callOrAssignment(): Statement {
    const head = this.#suffixed()
    if (head.kind === 'call') return head
    const lvalues = [this.#asLValue(head)]
    while (this.#lexer.accept(',')) {
      this.#scope.checkLimit(lvalues.length, LEVELS_MAX - this.#levels, 'variables in assignment')
      lvalues.push(this.#asLValue(this.#suffixed()))
    }
    this.#lexer.expect('=')
    const values = this.#list()
    return { kind: 'assign', line: this.#lexer.lastLine, lvalues: lvalues, values }
  }

  #asLValue(node: Expression): LValue {
    if (node.kind === 'global' || node.kind === 'index') return node
    if (node.kind !== 'local' && node.kind !== 'upvalue') return this.#lexer.fail('syntax error')
    node.variable.isAssigned = true
    if (node.kind === 'upvalue') node.variable.isVolatile = true
    return node
  }

  #function(line: number, isMethod: boolean): FunctionNode {
    const lexer = this.#lexer
    const startCount = lexer.count
    const scope = new Scope(lexer, this.#scope, line)
    this.#scope = scope
    const parameters: Variable[] = isMethod ? [scope.declare('self')] : []
    lexer.expect('(')
    for (let hasMore = lexer.token !== ')'; hasMore; hasMore = !scope.isVararg && lexer.accept(',')) {
      if (lexer.accept('...')) scope.isVararg = true
      else if (lexer.token === '<name>') parameters.push(scope.declare(lexer.expect('<name>')))
      else lexer.fail("<name> or '...' expected")
    }
    const arg = scope.isVararg ? scope.declare('arg') : undefined
    lexer.expect(')')
    const body = this.#block(startCount)
    lexer.expectClosing('end', 'function', line)
    this.#scope = scope.parent!
    this.#scope.innerSize += lexer.count - startCount
    const hasOneResult = scope.returnsOne && body.statements.at(-1)?.kind === 'return'
    return { kind: 'function', line, parameters, hasOneResult, usesVararg: scope.usesVararg, arg, body }
  }

  #list(): Expression[] {
    const values = [this.#expression()]
    while (this.#lexer.accept(',')) {
      if (values.length + 1 >= LIST_LENGTH_MAX) this.#lexer.fail('function or expression too complex')
      values.push(this.#expression())
    }
    return values
  }

  /** Reads operators with a precedence above `limit`. */
  #expression(limit = 0): Expression {
    const lexer = this.#lexer
    this.#enter()
    let left = this.#operand()
    for (let operator = lexer.token; (PRECEDENCE.get(operator) ?? 0) > limit; operator = lexer.token) {
      lexer.advance()
      const isRightAssociative = operator === '..' || operator === '^'
      const right = this.#expression(PRECEDENCE.get(operator)! - (isRightAssociative ? 1 : 0))
      left = { kind: 'binary', line: lexer.lastLine, operator, left, right }
    }
    this.#levels--
    return left
  }

  #operand(): Expression {
    const lexer = this.#lexer
    const { text, token } = lexer
    if (token === '<name>') return this.#suffixed()
    if (lexer.accept('<string>')) return { kind: 'literal', value: text }
    if (lexer.accept('<number>')) return { kind: 'literal', value: parseNumber(text) }
    if (token === '{') return this.#table()
    if (lexer.accept('nil')) return { kind: 'literal', value: undefined }
    if (lexer.accept('true') || lexer.accept('false')) return { kind: 'literal', value: token === 'true' }
    if (lexer.accept('function')) return this.#function(lexer.line, false)
    if (lexer.accept('not') || lexer.accept('-') || lexer.accept('#')) {
      const operand = this.#expression(UNARY_PRECEDENCE)
      return { kind: 'unary', line: lexer.lastLine, operator: token, operand }
    }
    if (token !== '...') return this.#suffixed()
    if (!this.#scope.isVararg) lexer.fail("cannot use '...' outside a vararg function")
    this.#scope.usesVararg = true
    lexer.advance()
    return { kind: 'vararg' }
  }

  #prefix(): Expression {
    const lexer = this.#lexer
    const { line, text } = lexer
    if (lexer.accept('<name>')) return this.#scope.resolve(text)
    if (!lexer.accept('(')) lexer.fail('unexpected symbol')
    const inner = this.#expression()
    lexer.expectClosing(')', '(', line)
    return { kind: 'parentheses', inner }
  }

  #suffixed(): Expression {
    const lexer = this.#lexer
    for (let target = this.#prefix(); ;) {
      const { token } = lexer
      if (token === '(' || token === '<string>' || token === '{') target = this.#call(target, undefined)
      else if (token === '[') target = { kind: 'index', key: this.#bracketed(), line: lexer.lastLine, target }
      else if (lexer.accept('.')) target = this.#member(target)
      else if (lexer.accept(':')) target = this.#call(target, lexer.expect('<name>'))
      else return target
    }
  }

  #member(target: Expression): LValue {
    const key: Expression = { kind: 'literal', value: this.#lexer.expect('<name>') }
    return { kind: 'index', key, line: this.#lexer.lastLine, target }
  }

  #bracketed(): Expression {
    this.#lexer.advance()
    const key = this.#expression()
    this.#lexer.expect(']')
    return key
  }

  #call(target: Expression, method: string | undefined): CallNode {
    const lexer = this.#lexer
    const { line, token } = lexer
    if (token === '<string>' || token === '{')
      return { kind: 'call', line, target, method, args: [this.#operand()] }
    if (token !== '(') lexer.fail('function arguments expected')
    if (line !== lexer.lastLine) lexer.fail('ambiguous syntax (function call x new statement)')
    lexer.advance()
    const args = lexer.token === ')' ? [] : this.#list()
    lexer.expectClosing(')', '(', line)
    return { kind: 'call', line, target, method, args }
  }

  #table(): Expression {
    const lexer = this.#lexer
    const { line } = lexer
    const fields: Field[] = []
    lexer.advance()
    while (lexer.token !== '}') {
      let key = lexer.token === '[' ? this.#bracketed() : undefined
      if (key === undefined && lexer.token === '<name>' && lexer.peek() === '=')
        key = { kind: 'literal', value: lexer.expect('<name>') }
      if (key !== undefined) lexer.expect('=')
      fields.push({ key, value: this.#expression(), line: lexer.lastLine })
      if (!lexer.accept(',') && !lexer.accept(';')) break
    }
    lexer.expectClosing('}', '{', line)
    return { kind: 'table', fields }
  }
}

const LOCALS_MAX = 200
const UPVALUES_MAX = 60

/** The variables of the function that is being parsed, with the limits of Lua 5.1. */
class Scope {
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

  resolve(name: string): LValue {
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
