import { conformance } from './runner.ts'
import { cases } from './scripts/lua-language.ts'

conformance('Lua language', cases)
