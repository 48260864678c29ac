import { testCasesOf } from './run-cases.ts'

testCasesOf('members-joint')
