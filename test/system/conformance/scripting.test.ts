import { conformance } from './runner.ts'
import { cases } from './scripts/scripting.ts'

conformance('scripting', cases)
