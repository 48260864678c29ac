/**
 * Plain fields [Rule]: rewrites the classes on the path of a request into a form that V8 runs faster.
 *
 * JavaScript sets each field without an initial value to undefined before the constructor runs. V8 then believes that the field
 * changes and may hold anything, and checks its value at each use. So a field that the constructor sets is only declared. A private
 * field cannot be only declared, so `#name` becomes `$name`; the compiler has checked before that nobody else uses it.
 *
 * The patterns rely on the layout that the formatter enforces. If one misses a private name, the build fails.
 */
import { readFileSync } from 'node:fs'
import { relative, sep } from 'node:path'

/** The classes that `startNode` and the SDK give to programs lie elsewhere, and keep their private fields. */
const HOT_FILE =
  /^(?:resp|src\/(?:commands|disk|node|rdb|replication|routing|session|store|transport))\/.*\.ts$/
/** A subclass keeps its private names, because its parent may have the same ones. */
const BASE_CLASS = /^(?:export )?class \w+(?![^{]*\bextends\b)[^{]*\{\n.*?^\}/gms
const PRIVATE_NAME = /(\.|^ {2}(?:\w+ )*\*?)#(?=\w)/gm
const CONSTRUCTOR = /^ {2}constructor\(.*?^ {2}\}$/ms
const FIELD_WITHOUT_VALUE = /^ {2}((?:readonly )?([$\w]+): (?!.* = ).*[^\n{(<[])$/gm

/** `path` begins at the root of the repository. */
export function withPlainFields(path, source) {
  if (!HOT_FILE.test(path.replaceAll(sep, '/'))) return source
  return source.replace(BASE_CLASS, (text) => {
    const plain = text.replace(PRIVATE_NAME, '$1$$')
    const setUp = CONSTRUCTOR.exec(plain)?.[0] ?? ''
    return plain.replace(FIELD_WITHOUT_VALUE, (line, field, name) =>
      setUp.includes(`\n    this.${name} = `) ? `  declare ${field}` : line,
    )
  })
}

/** The same as a plugin of esbuild. */
export const plainFields = {
  name: 'plain fields',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/, namespace: 'file' }, ({ path }) => ({
      contents: withPlainFields(relative('.', path), readFileSync(path, 'utf8')),
      loader: 'ts',
    })),
}
