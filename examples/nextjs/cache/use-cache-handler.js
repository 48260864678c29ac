import { createUseCacheHandler } from 'hypercache-mesh/next'
import { connect } from './client.js'

export default createUseCacheHandler({ connect })
