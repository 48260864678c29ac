/**
 * AST of a parsed chunk. Names are resolved: all uses of a local variable share one object.
 */

export interface Variable {
  readonly name: string
  /** Unique in the chunk. Generated code names the variable by this number alone. */
  readonly id: number
  /** How many functions enclose it. */
  readonly depth: number
  isUsed: boolean
  /** Assigned after its declaration. */
  isAssigned: boolean
  /** Assigned by an inner function, so that it can change in the middle of an expression. */
  isVolatile: boolean
}

export interface FunctionNode {
  readonly kind: 'function'
  readonly line: number
  readonly parameters: readonly Variable[]
  readonly usesVararg: boolean
  /** Every path through the function returns exactly one value. */
  readonly hasOneResult: boolean
  /** The implicit `arg` of vararg functions. */
  readonly arg: Variable | undefined
  readonly body: Block
}

export interface CallNode {
  readonly kind: 'call'
  readonly line: number
  readonly target: Expression
  readonly method: string | undefined
  readonly args: readonly Expression[]
}

export interface BinaryNode {
  readonly kind: 'binary'
  readonly line: number
  readonly operator: string
  readonly left: Expression
  readonly right: Expression
}

export interface Field {
  readonly line: number
  readonly key: Expression | undefined
  readonly value: Expression
}

/** An expression that can be assigned to. */
export type LValue =
  | { readonly kind: 'local' | 'upvalue'; readonly variable: Variable }
  | { readonly kind: 'global'; readonly line: number; readonly name: string }
  | { readonly kind: 'index'; readonly line: number; readonly target: Expression; readonly key: Expression }

export type Expression =
  | LValue
  | FunctionNode
  | CallNode
  | BinaryNode
  | { readonly kind: 'literal'; readonly value: undefined | boolean | number | string }
  | { readonly kind: 'vararg' }
  | { readonly kind: 'parentheses'; readonly inner: Expression }
  | { readonly kind: 'unary'; readonly line: number; readonly operator: string; readonly operand: Expression }
  | { readonly kind: 'table'; readonly fields: readonly Field[] }

export interface Block {
  readonly statements: readonly Statement[]
  /** Token count of the block and its loop condition, excluding inner functions. Estimates the cost of one execution. */
  readonly size: number
}

export interface ForNode {
  readonly kind: 'numeric-for' | 'generic-for'
  readonly line: number
  readonly variables: readonly Variable[]
  readonly values: readonly Expression[]
  readonly body: Block
}

export interface Branch {
  /** Undefined for the `else` branch. */
  readonly condition: Expression | undefined
  readonly body: Block
}

export type Statement =
  | CallNode
  | ForNode
  | {
      readonly kind: 'declare'
      readonly variables: readonly Variable[]
      readonly values: readonly Expression[]
    }
  | {
      readonly kind: 'assign'
      readonly line: number
      readonly lvalues: readonly LValue[]
      readonly values: readonly Expression[]
    }
  | { readonly kind: 'if'; readonly branches: readonly Branch[] }
  | {
      readonly kind: 'while' | 'repeat'
      readonly line: number
      readonly condition: Expression
      readonly body: Block
    }
  | { readonly kind: 'do'; readonly body: Block }
  | { readonly kind: 'return'; readonly values: readonly Expression[] }
  | { readonly kind: 'break' }

export function hasManyValues({ kind }: Expression): boolean {
  return kind === 'call' || kind === 'vararg'
}
