import { conformance } from './runner.ts'
import { cases as language } from './scripts/lua-language.ts'
import { cases as libraries } from './scripts/lua-libraries.ts'

conformance('Lua', [...language, ...libraries])
