import { cacheLife, cacheTag } from 'next/cache'
import { readPrice } from './database.js'

export async function Price() {
  'use cache'
  cacheTag('prices')
  cacheLife('days')
  const price = await readPrice()
  return <p>{`The price is ${price}, as of ${new Date().toISOString()}.`}</p>
}
