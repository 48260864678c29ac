import { conformanceWith } from './runner.ts'
import { cases } from './scripts/acl-databases.ts'

conformanceWith('valkey-9', 'ACL databases', cases)
