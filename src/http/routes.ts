/**
 * Routes [Table]: all fixed HTTP routes of a node. Every other path is a command of the REST API.
 */
import { HEALTH_ROUTES } from './health-routes.ts'
import { ITEM_ROUTES } from './item-routes.ts'
import type { Route } from './route.ts'

export const ROUTES: readonly Route[] = [...HEALTH_ROUTES, ...ITEM_ROUTES]
