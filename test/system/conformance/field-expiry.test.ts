import { conformanceWith } from './runner.ts'
import { cases } from './scripts/field-expiry.ts'

conformanceWith('valkey-9', 'field expiry', cases)
