import { conformanceWith } from './runner.ts'
import { cases } from './scripts/valkey-9.ts'

conformanceWith('valkey-9', 'Valkey 9', cases)
