import { conformance } from './runner.ts'
import { cases } from './scripts/lua-libraries.ts'

conformance('Lua libraries', cases)
