/*
 * Loads the alert rules in examples/monitoring/alerts.yml, for their test and for the monitoring page.
 */
import { parse } from 'yaml'
import { readText } from '../../support/repository.ts'

export interface Alert {
  readonly alert: string
  readonly expr: string
  readonly for?: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly runbook: string }
}

export const ALERTS: readonly Alert[] = parse(readText('examples/monitoring/alerts.yml')).groups[0].rules
