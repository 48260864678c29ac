import { testCasesOf } from './run-cases.ts'

testCasesOf('epochs-reach')
