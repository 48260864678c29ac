import { createCacheHandler } from 'hypercache-mesh/next'
import { connect } from './client.js'

export default createCacheHandler({ connect })
