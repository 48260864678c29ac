import { testCasesOf } from './run-cases.ts'

testCasesOf('split')
